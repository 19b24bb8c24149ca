//! The commands that run servers in real time.

use std::{fmt::Display, io, net::SocketAddr, path::PathBuf, process::ExitCode};

use clap::{Args, Subcommand};
use simulator::{
    etcd::Version,
    runtime::StubExit,
    serve::{
        EnvtestProgram, PlaygroundOptions, ServeError, ServeFeatures, ServeOptions,
        StandaloneEtcdSpec, run_member, run_playground_until_stopped, serve_with_features,
        write_envtest_assets,
    },
};
use tokio::{
    runtime::{Builder, Runtime},
    signal::unix::{SignalKind, signal},
};

#[derive(Subcommand)]
pub(crate) enum ServerCommand {
    /// Try the etcd operator with kubectl, in a simulated Kubernetes cluster that includes an S3 bucket.
    Playground(PlaygroundArgs),
    /// Run a simulated Kubernetes cluster in real time, for use with kubectl and operators.
    Serve(ServeArgs),
    /// Run one simulated etcd member in real time, configured with etcd's flags and environment variables. Its data is
    /// lost on exit.
    Etcd(EtcdMemberArgs),
    /// Write a folder for KUBEBUILDER_ASSETS, so that Go's envtest starts the simulated API server. Prints the folder's
    /// absolute path.
    Envtest {
        /// The folder. It gets links to this program, so keep the program in place.
        #[arg(value_name = "DIR")]
        folder: PathBuf,
    },
}

#[derive(Args)]
pub(crate) struct PlaygroundArgs {
    /// The address on which the API server listens, without authentication. Port 0 selects a free port.
    #[arg(long, default_value = "127.0.0.1:0", value_name = "ADDRESS")]
    listen: SocketAddr,
    /// The kubeconfig file to write. It is removed on exit.
    #[arg(long, default_value = "playground.kubeconfig", value_name = "PATH")]
    kubeconfig: PathBuf,
}

#[derive(Args)]
pub(crate) struct EtcdMemberArgs {
    /// The etcd version to simulate, for example 3.6.16.
    version: Version,
    /// Command-line flags to pass to etcd.
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    flags: Vec<String>,
}

#[derive(Args)]
pub(crate) struct ServeArgs {
    /// The address on which the API server listens.
    #[arg(long, default_value = "127.0.0.1:6443", value_name = "ADDRESS")]
    listen: SocketAddr,
    /// The kubeconfig file to write. It is removed on exit.
    #[arg(long, default_value = "simulator.kubeconfig", value_name = "PATH")]
    kubeconfig: PathBuf,
    /// Write pod and Service addresses to this hosts file and keep it updated. For operators that dial etcd by name.
    #[arg(long, value_name = "PATH")]
    hosts: Option<PathBuf>,
    /// Serve HTTPS, for clients that require it. The kubeconfig gets the CA and a client certificate.
    #[arg(long)]
    tls: bool,
    /// Make the containers of Jobs and Helm hooks exit immediately with CODE. With IMAGE=, only those with that image.
    /// Examples: 0, busybox=1, busybox:1.36=1. Can be repeated.
    #[arg(long, value_name = "[IMAGE=]CODE")]
    exit: Vec<StubExit>,
    /// The number of Kubernetes nodes.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=100))]
    nodes: u16,
    /// Also run a simulated etcd cluster outside Kubernetes, with SIZE members. Examples: 3, 3@3.5.21. Can be repeated.
    #[arg(long, value_name = "SIZE[@VERSION]")]
    etcd: Vec<StandaloneEtcdSpec>,
    /// The seed for all random choices.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Print every request, fault and state change.
    #[arg(long, short)]
    verbose: bool,
}

/// Runs the envtest program under whose name this executable was started, if any.
pub(crate) fn run_as_envtest_program() -> Option<ExitCode> {
    let mut arguments = std::env::args_os();
    let program = EnvtestProgram::from_path(arguments.next()?.as_ref())?;
    let arguments: Vec<String> = arguments.map(|it| it.to_string_lossy().into_owned()).collect();
    Some(with_runtime(|runtime| {
        let result = runtime.block_on(program.run(&arguments));
        result.map_or_else(print_error_and_fail, |()| ExitCode::SUCCESS)
    }))
}

pub(crate) fn run(command: ServerCommand) -> ExitCode {
    with_runtime(|runtime| run_command(runtime, command))
}

fn with_runtime(run: impl FnOnce(&Runtime) -> ExitCode) -> ExitCode {
    operator::manager::broken_pipe::exit_on_broken_pipe();
    // A simulated member has seven real sockets, and the usual soft limit is 1,024 files. Without the rise, small clusters still work.
    let _ = simulator_process::raise_open_file_limit();
    let runtime = match Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            return print_error_and_fail(format_args!("start the tokio runtime: {error}"));
        }
    };
    let exit_code = run(&runtime);
    // Do not wait for webhook calls that are still in progress.
    runtime.shutdown_background();
    exit_code
}

fn run_command(runtime: &Runtime, command: ServerCommand) -> ExitCode {
    match command {
        ServerCommand::Envtest { folder } => {
            write_envtest_assets(&folder).map_or_else(print_error_and_fail, |folder| {
                println!("{}", folder.display());
                ExitCode::SUCCESS
            })
        }
        ServerCommand::Playground(flags) => runtime
            .block_on(run_playground(flags))
            .map_or_else(print_error_and_fail, |()| ExitCode::SUCCESS),
        ServerCommand::Serve(flags) => run_serve(runtime, flags),
        ServerCommand::Etcd(member) => run_etcd(runtime, member),
    }
}

async fn run_playground(flags: PlaygroundArgs) -> Result<(), ServeError> {
    let mut interrupt = signal(SignalKind::interrupt()).map_err(ServeError::Signals)?;
    let mut terminate = signal(SignalKind::terminate()).map_err(ServeError::Signals)?;
    let mut hangup = signal(SignalKind::hangup()).map_err(ServeError::Signals)?;
    let stop = async {
        tokio::select! {
            _ = hangup.recv() => {}
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
    };
    let options = PlaygroundOptions { listen: flags.listen, kubeconfig: flags.kubeconfig };
    run_playground_until_stopped(&options, &mut io::stdout(), stop).await
}

fn run_serve(runtime: &Runtime, flags: ServeArgs) -> ExitCode {
    let options = ServeOptions {
        listen: flags.listen,
        kubeconfig: flags.kubeconfig,
        nodes: usize::from(flags.nodes),
        etcd: flags.etcd,
        seed: flags.seed,
        verbose: flags.verbose,
    };
    let mut features = ServeFeatures::default();
    (features.hosts_file, features.tls, features.exits) = (flags.hosts, flags.tls, flags.exit);
    let result = runtime.block_on(serve_with_features(&options, &features, &mut io::stdout()));
    result.map_or_else(print_error_and_fail, |()| ExitCode::SUCCESS)
}

fn run_etcd(runtime: &Runtime, member: EtcdMemberArgs) -> ExitCode {
    let env = std::env::vars().collect();
    let mut err = io::stderr();
    match runtime.block_on(run_member(member.version, member.flags, env, &mut err)) {
        Ok(code) => ExitCode::from(u8::try_from(code).unwrap_or(u8::MAX)),
        Err(failure) => print_error_and_fail(failure),
    }
}

fn print_error_and_fail(failure: impl Display) -> ExitCode {
    eprintln!("failed to {failure}");
    ExitCode::FAILURE
}
