//! Exits quietly when stdout or stderr is a closed pipe, as in `operator crd | head -1`.

const SIGPIPE_EXIT_CODE: i32 = 128 + 13;

/// Makes the process exit quietly where `println!` or `eprintln!` would panic on a closed pipe. Call it first in
/// `main`.
///
/// Rust ignores SIGPIPE, and restoring its default action would also end the process when a peer closes a socket. The
/// closed pipe is recognized by the panic's message, because the standard library reports it in no other way.
pub fn exit_on_broken_pipe() {
    let default_hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        let text = panic.payload().downcast_ref::<String>();
        if text.is_some_and(|it| it.starts_with("failed printing to") && it.contains("Broken pipe"))
        {
            std::process::exit(SIGPIPE_EXIT_CODE);
        }
        default_hook(panic);
    }));
}
