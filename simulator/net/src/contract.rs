//! Contract tests for [`Net`]. Each case runs on both the simulated and the loopback network.
//!
//! The loopback network runs in real time, so cases must keep their waits short.

use std::{future::Future, io::ErrorKind, net::SocketAddr, sync::Arc, time::Duration};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    sync::mpsc,
    time::{sleep, timeout},
};

use super::{HostId, HostKillMode, LoopbackNet, Net, Stream};
use crate::{clock::Clock, determinism::simulate, trace::Trace};

type DynNetwork = Arc<dyn Net>;

const PORT: u16 = 2379;
const IO_TIMEOUT: Duration = Duration::from_secs(2);
const SHORT_DELAY: Duration = Duration::from_millis(150);

fn run_on_simulated_network<F: Future<Output = ()>>(case: impl FnOnce(DynNetwork) -> F + Send) {
    simulate(1, async |simulation| case(Arc::new(simulation.net)).await).unwrap();
}

fn run_on_loopback<F: Future<Output = ()>>(case: impl FnOnce(DynNetwork) -> F + Send) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let trace = Trace::new(Clock::starting_at(jiff::Timestamp::UNIX_EPOCH), 100);
        case(Arc::new(LoopbackNet::with_free_address_range(trace).unwrap())).await;
    });
}

/// Starts a TCP echo server on `host` and waits until it listens.
async fn start_echo_server(net: &DynNetwork, host: HostId) {
    let (ready, mut is_ready) = mpsc::unbounded_channel();
    let listening = Arc::clone(net);
    let server = async move {
        let mut listener = listening.bind(host, PORT).await.unwrap();
        ready.send(()).unwrap();
        while let Ok((mut stream, _)) = listener.accept().await {
            let echo = async move {
                let mut buffer = vec![0; 64 << 10];
                while let Ok(length @ 1..) = stream.read(&mut buffer).await {
                    if stream.write_all(&buffer[..length]).await.is_err() {
                        return;
                    }
                }
            };
            listening.spawn(host, Box::pin(echo));
        }
    };
    net.spawn(host, Box::pin(server));
    is_ready.recv().await.unwrap();
}

async fn connect_client_to_echo_server(net: &DynNetwork) -> (HostId, HostId, Stream) {
    let (client, server) = (net.add_host("client").unwrap(), net.add_host("server").unwrap());
    start_echo_server(net, server).await;
    let stream = dial(net, client, server).await.unwrap();
    (client, server, stream)
}

async fn dial(net: &DynNetwork, from: HostId, to: HostId) -> std::io::Result<Stream> {
    net.connect(from, SocketAddr::new(net.ip(to), PORT)).await
}

async fn echo_round_trip(stream: &mut Stream, text: &str) -> std::io::Result<String> {
    stream.write_all(text.as_bytes()).await?;
    let mut reply = vec![0; text.len()];
    stream.read_exact(&mut reply).await?;
    Ok(String::from_utf8(reply).unwrap())
}

async fn bytes_make_a_round_trip(net: DynNetwork) {
    let (_, _, mut stream) = connect_client_to_echo_server(&net).await;
    assert_eq!(echo_round_trip(&mut stream, "hello").await.unwrap(), "hello");
    assert_eq!(echo_round_trip(&mut stream, "again").await.unwrap(), "again");
}

async fn a_large_transfer_arrives_intact(net: DynNetwork) {
    let (_, _, stream) = connect_client_to_echo_server(&net).await;
    let sent: Vec<u8> = (0..3_000_000_u32).map(|index| (index / 7).to_le_bytes()[0]).collect();
    let (mut reader, mut writer) = tokio::io::split(stream);
    let mut received = vec![0; sent.len()];
    let (written, read) = tokio::join!(writer.write_all(&sent), reader.read_exact(&mut received));
    written.unwrap();
    read.unwrap();
    assert!(received == sent, "the data was corrupted in transit");
}

async fn a_delayed_reader_receives_all_data(net: DynNetwork) {
    let (client, server) = (net.add_host("client").unwrap(), net.add_host("server").unwrap());
    let mut listener = net.bind(server, PORT).await.unwrap();
    let sender = async {
        let mut stream = dial(&net, client, server).await.unwrap();
        stream.write_all(&[7; 500_000]).await.unwrap();
        stream.shutdown().await.unwrap();
    };
    let reader = async {
        let (mut stream, _) = listener.accept().await.unwrap();
        sleep(SHORT_DELAY).await;
        let mut received = Vec::new();
        stream.read_to_end(&mut received).await.unwrap();
        assert_eq!(received.len(), 500_000);
    };
    timeout(IO_TIMEOUT, async { tokio::join!(sender, reader) }).await.unwrap();
}

async fn the_listener_sees_the_client_address(net: DynNetwork) {
    let (client, server) = (net.add_host("client").unwrap(), net.add_host("server").unwrap());
    let mut listener = net.bind(server, PORT).await.unwrap();
    let (dialled, accepted) = tokio::join!(dial(&net, client, server), listener.accept());
    dialled.unwrap();
    assert_eq!(accepted.unwrap().1.ip(), net.ip(client));
}

async fn a_host_reaches_itself(net: DynNetwork) {
    let host = net.add_host("alone").unwrap();
    start_echo_server(&net, host).await;
    let mut by_address = dial(&net, host, host).await.unwrap();
    assert_eq!(echo_round_trip(&mut by_address, "me").await.unwrap(), "me");
}

async fn a_closed_port_refuses_connections(net: DynNetwork) {
    let (client, server) = (net.add_host("client").unwrap(), net.add_host("server").unwrap());
    let refused = timeout(IO_TIMEOUT, dial(&net, client, server)).await.unwrap();
    assert_eq!(refused.err().unwrap().kind(), ErrorKind::ConnectionRefused);
}

async fn binding_a_used_port_fails(net: DynNetwork) {
    let host = net.add_host("host").unwrap();
    let _first = net.bind(host, PORT).await.unwrap();
    let second = net.bind(host, PORT).await;
    assert_eq!(second.err().unwrap().kind(), ErrorKind::AddrInUse);
}

async fn the_end_of_a_stream_is_seen(net: DynNetwork) {
    let (client, server) = (net.add_host("client").unwrap(), net.add_host("server").unwrap());
    let mut listener = net.bind(server, PORT).await.unwrap();
    let (dialled, accepted) = tokio::join!(dial(&net, client, server), listener.accept());
    drop(accepted.unwrap());
    let mut buffer = [0; 1];
    assert_eq!(timeout(IO_TIMEOUT, dialled.unwrap().read(&mut buffer)).await.unwrap().unwrap(), 0);
}

async fn writing_to_a_closed_stream_fails_in_the_end(net: DynNetwork) {
    let (client, server) = (net.add_host("client").unwrap(), net.add_host("server").unwrap());
    let mut listener = net.bind(server, PORT).await.unwrap();
    let (dialled, accepted) = tokio::join!(dial(&net, client, server), listener.accept());
    drop(accepted.unwrap());
    let mut stream = dialled.unwrap();
    let writes = async {
        while stream.write_all(b"anybody there?").await.is_ok() {
            sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(IO_TIMEOUT, writes).await.expect("writes to a closed connection never failed");
}

async fn a_killed_process_resets_and_refuses_connections(net: DynNetwork) {
    let (client, server, mut stream) = connect_client_to_echo_server(&net).await;
    echo_round_trip(&mut stream, "alive").await.unwrap();
    net.kill(server, HostKillMode::Process);
    let mut buffer = [0; 1];
    let error = timeout(IO_TIMEOUT, stream.read(&mut buffer)).await.unwrap().unwrap_err();
    assert_eq!(error.kind(), ErrorKind::ConnectionReset);
    let refused = timeout(IO_TIMEOUT, dial(&net, client, server)).await.unwrap();
    assert_eq!(refused.err().unwrap().kind(), ErrorKind::ConnectionRefused);
}

async fn a_lost_node_never_responds(net: DynNetwork) {
    let (client, server, mut stream) = connect_client_to_echo_server(&net).await;
    net.kill(server, HostKillMode::Node);
    let read = timeout(SHORT_DELAY, stream.read(&mut [0; 1])).await;
    assert!(read.is_err(), "a read from the lost node returned instead of hanging");
    let dialled = timeout(SHORT_DELAY, dial(&net, client, server)).await;
    assert!(dialled.is_err(), "the lost node responded to a connection attempt");
}

async fn a_killed_host_runs_again(net: DynNetwork) {
    for death in [HostKillMode::Process, HostKillMode::Node] {
        let (client, server, _) = connect_client_to_echo_server(&net).await;
        let address = net.ip(server);
        net.kill(server, death);
        start_echo_server(&net, server).await;
        assert_eq!(net.ip(server), address);
        let mut stream = timeout(IO_TIMEOUT, dial(&net, client, server)).await.unwrap().unwrap();
        assert_eq!(echo_round_trip(&mut stream, "back").await.unwrap(), "back");
    }
}

async fn killing_a_host_aborts_its_tasks(net: DynNetwork) {
    let host = net.add_host("host").unwrap();
    let (beat, mut beats) = mpsc::unbounded_channel();
    let heart = async move {
        while beat.send(()).is_ok() {
            sleep(Duration::from_millis(1)).await;
        }
    };
    net.spawn(host, Box::pin(heart));
    beats.recv().await.unwrap();
    net.kill(host, HostKillMode::Process);
    let why = "the task is still running or was never dropped";
    while timeout(IO_TIMEOUT, beats.recv()).await.expect(why).is_some() {}
}

async fn a_paused_host_accepts_but_does_not_answer(net: DynNetwork) {
    let (client, server, mut stream) = connect_client_to_echo_server(&net).await;
    net.pause(server);
    let mut second = timeout(IO_TIMEOUT, dial(&net, client, server)).await.unwrap().unwrap();
    assert!(timeout(SHORT_DELAY, echo_round_trip(&mut stream, "first")).await.is_err());
    assert!(timeout(SHORT_DELAY, echo_round_trip(&mut second, "other")).await.is_err());
    net.resume(server);
    let mut reply = [0; 5];
    timeout(IO_TIMEOUT, stream.read_exact(&mut reply)).await.unwrap().unwrap();
    assert_eq!(&reply, b"first");
    timeout(IO_TIMEOUT, second.read_exact(&mut reply)).await.unwrap().unwrap();
    assert_eq!(&reply, b"other");
}

async fn a_partition_delays_data_until_healed(net: DynNetwork) {
    for to_server in [true, false] {
        let (client, server, mut stream) = connect_client_to_echo_server(&net).await;
        let (from, to) = if to_server { (client, server) } else { (server, client) };
        net.cut(from, to);
        assert!(timeout(SHORT_DELAY, echo_round_trip(&mut stream, "parked")).await.is_err());
        net.heal(from, to);
        let mut reply = [0; 6];
        timeout(IO_TIMEOUT, stream.read_exact(&mut reply)).await.unwrap().unwrap();
        assert_eq!(&reply, b"parked");
    }
}

async fn a_partition_delays_connects_until_healed(net: DynNetwork) {
    for to_server in [true, false] {
        let (client, server, _) = connect_client_to_echo_server(&net).await;
        let (from, to) = if to_server { (client, server) } else { (server, client) };
        net.cut(from, to);
        let mut dialling = net.connect(client, SocketAddr::new(net.ip(server), PORT));
        assert!(timeout(SHORT_DELAY, &mut dialling).await.is_err());
        net.heal(from, to);
        let mut stream = timeout(IO_TIMEOUT, dialling).await.unwrap().unwrap();
        assert_eq!(echo_round_trip(&mut stream, "through").await.unwrap(), "through");
    }
}

async fn a_caller_that_dies_while_it_dials_leaves_the_port_free(net: DynNetwork) {
    let (client, server, _) = connect_client_to_echo_server(&net).await;
    // The client's RST may arrive together with its SYN, or later.
    for _ in 0..50 {
        let mut dialling = net.connect(client, SocketAddr::new(net.ip(server), PORT));
        tokio::select! {
            biased;
            _ = &mut dialling => {}
            () = std::future::ready(()) => {}
        }
        net.kill(client, HostKillMode::Process);
    }
    sleep(SHORT_DELAY).await;
    net.kill(server, HostKillMode::Process);
    start_echo_server(&net, server).await;
}

async fn a_partition_does_not_affect_other_hosts(net: DynNetwork) {
    let (client, server, _) = connect_client_to_echo_server(&net).await;
    let bystander = net.add_host("bystander").unwrap();
    net.cut(client, server);
    let mut stream = timeout(IO_TIMEOUT, dial(&net, bystander, server)).await.unwrap().unwrap();
    assert_eq!(echo_round_trip(&mut stream, "fine").await.unwrap(), "fine");
}

async fn removing_a_host_frees_its_address(net: DynNetwork) {
    let mut seen = std::collections::BTreeSet::new();
    for _ in 0..300 {
        let host = net.add_host("short-lived").unwrap();
        seen.insert(net.ip(host));
        net.remove_host(host);
    }
    assert!(seen.len() > 1, "every new host got the same address");
}

async fn a_host_reusing_an_address_responds(net: DynNetwork) {
    let client = net.add_host("client").unwrap();
    for round in 0..100 {
        let server = net.add_host("server").unwrap();
        if round % 10 == 0 || net.ip(server) == net.ip(client) {
            start_echo_server(&net, server).await;
            let mut stream =
                timeout(IO_TIMEOUT, dial(&net, client, server)).await.unwrap().unwrap();
            assert_eq!(echo_round_trip(&mut stream, "new").await.unwrap(), "new");
            if round % 20 == 0 {
                net.kill(server, HostKillMode::Node);
            }
        }
        net.remove_host(server);
    }
}

async fn active_faults_are_reported(net: DynNetwork) {
    let (one, other) = (net.add_host("one").unwrap(), net.add_host("other").unwrap());
    assert!(net.is_whole());
    net.cut(other, one);
    assert!(!net.is_whole(), "after a partition");
    net.heal(other, one);
    assert!(net.is_whole(), "after the partition healed");
    net.pause(other);
    assert!(!net.is_whole(), "while a host is paused");
    net.resume(other);
    net.kill(other, HostKillMode::Node);
    assert!(!net.is_whole(), "after a node was lost");
    net.remove_host(other);
    assert!(net.is_whole(), "a removed host must not count as a fault");
}

/// Tests that the network reports whether any fault is active, and whether one host can reach another. Runs only on the
/// simulated network, because the loopback network cannot report reachability.
#[test]
fn reachability_reflects_faults() {
    simulate(1, async |simulation| {
        let net = simulation.net;
        let (one, other) = (net.add_host("one").unwrap(), net.add_host("other").unwrap());
        let seen = || (net.is_whole(), net.is_reachable(one, other));
        assert_eq!(seen(), (true, true));
        net.cut(other, one);
        assert_eq!(seen(), (false, false));
        net.heal(other, one);
        net.set_extra_latency(one, other, SHORT_DELAY);
        assert_eq!(seen(), (false, true));
        net.set_extra_latency(one, other, Duration::ZERO);
        net.pause(other);
        assert_eq!(seen(), (false, false));
        net.resume(other);
        net.kill(other, HostKillMode::Node);
        assert_eq!(seen(), (false, false));
        net.remove_host(other);
        assert!(net.is_whole(), "a removed host must not count as a fault");
    })
    .unwrap();
}

macro_rules! both {
    ($($case:ident),* $(,)?) => {
        mod sim {
            $(#[test] fn $case() { super::run_on_simulated_network(super::$case); })*
        }
        mod loopback {
            $(#[test] fn $case() { super::run_on_loopback(super::$case); })*
        }
    };
}

both!(
    bytes_make_a_round_trip,
    a_large_transfer_arrives_intact,
    a_delayed_reader_receives_all_data,
    the_listener_sees_the_client_address,
    a_host_reaches_itself,
    a_closed_port_refuses_connections,
    binding_a_used_port_fails,
    the_end_of_a_stream_is_seen,
    writing_to_a_closed_stream_fails_in_the_end,
    a_killed_process_resets_and_refuses_connections,
    a_lost_node_never_responds,
    a_killed_host_runs_again,
    killing_a_host_aborts_its_tasks,
    a_paused_host_accepts_but_does_not_answer,
    a_partition_delays_data_until_healed,
    a_partition_delays_connects_until_healed,
    a_caller_that_dies_while_it_dials_leaves_the_port_free,
    a_partition_does_not_affect_other_hosts,
    removing_a_host_frees_its_address,
    a_host_reusing_an_address_responds,
    active_faults_are_reported,
);
