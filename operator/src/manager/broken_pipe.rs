//! Exits quietly when stdout or stderr is a closed pipe, as in `operator crd | head -1`.

const SIGPIPE_EXIT_CODE: i32 = 128 + 13;

/// Makes the process exit quietly, instead of panicking, when `println!` or `eprintln!` writes to a closed pipe. Call
/// this first in `main`.
///
/// Installs a panic hook that looks for the panic's message, because the standard library reports a closed pipe in no
/// other way. Rust ignores SIGPIPE by default. Re-enabling that signal would be simpler, but would also kill the
/// process when a peer closes a socket.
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
