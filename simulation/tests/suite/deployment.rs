//! INVITEs pass between the networks of a deployment over each transport, at floating homes that guards keep.

use std::future::poll_fn;
use std::net::SocketAddr;
use std::time::Duration;

use env::{Batch, Datagrams, Outgoing, Stream};
use simulation::world::deployment::{Deployment, Network, TLS_PORT};
use simulation::world::plan;
use simulation::{Members, Plan, World};
use trunk::{Gateway, Name, Resource, SipTarget, Trunk};

#[tokio::test(start_paused = true)]
async fn each_network_calls_and_is_called_over_each_transport() {
    let deployment = Deployment {
        tcp: true,
        tls: true,
        ipv6: true,
        second_interface: true,
        nat: true,
        ..Deployment::default()
    };
    let plan = Plan {
        deployment,
        homes: 1,
        ..Plan::default()
    };
    let mut world = World::with((1, 0), true, deployment.bound(plan::home(0)));
    world.wire.deploy(deployment);
    let configs = (1..=3)
        .map(|id| (SocketAddr::new(plan::node(id), 7000), 0, plan.config(id)))
        .collect();
    let members = Members::found(&mut world, configs)
        .await
        .expect("the nodes start");
    let mut host = 0;
    for (from, to) in Network::ALL.into_iter().zip(Network::ALL.into_iter().rev()) {
        for (transport, port) in [("UDP", 5060), ("TCP", 5060), ("TLS", TLS_PORT)] {
            for server in [plan::home(0), plan::node(2)] {
                host += 2;
                let [caller, callee, server] =
                    [from.peer(host), to.peer(host + 1), from.server(server)]
                        .map(|ip| SocketAddr::new(ip, port));
                configure(
                    &members,
                    caller,
                    &format!("sip:{callee};transport={}", transport.to_lowercase()),
                )
                .await;
                let exchange = exchange(&world, transport, [caller, server, callee]);
                let received = tokio::time::timeout(Duration::from_secs(1), exchange).await;
                let [(responder, response), (source, request)] =
                    received.expect("both parties receive a message");
                assert!(
                    response.starts_with("SIP/2.0 100") && request.starts_with("INVITE"),
                    "{response}{request}"
                );
                assert_eq!((responder, source.ip()), (server, to.server(server.ip())));
                assert!(request.contains(&connection_line(source)), "{request}");
            }
        }
    }
}

async fn configure(members: &Members, caller: SocketAddr, target: &str) {
    let mut pbx = Trunk::new(plan::trunk_name());
    pbx.settings.access.networks = vec![caller.ip().into()];
    let mut carrier = Gateway::new(Name::new("carrier").expect("a name"));
    carrier.targets = vec![SipTarget::parse(target).expect("a target")];
    carrier.settings.probe.interval = Duration::ZERO;
    let resources = vec![
        Resource::Trunk(Box::new(pbx)),
        Resource::Gateway(Box::new(carrier)),
    ];
    members.alive()[0]
        .cluster()
        .put(resources)
        .await
        .expect("not fenced off")
        .expect("good resources");
    tokio::time::sleep(Duration::from_secs(2)).await;
}

/// Sends an INVITE. Returns the first message that the caller and the callee receive, each with its source.
async fn exchange(
    world: &World,
    transport: &str,
    [caller, server, callee]: [SocketAddr; 3],
) -> [(SocketAddr, String); 2] {
    let network = world.peers().network;
    let invite = invite(transport, caller, server);
    if transport == "UDP" {
        let [caller, callee] = [caller, callee].map(|at| network.bind(at).expect("a free address"));
        caller.send(&[Outgoing {
            to: server,
            bytes: invite.into(),
        }]);
        return [receive(&*caller).await, receive(&*callee).await];
    }
    let mut listener = network.listen(callee).expect("a free address");
    let mut caller = network.dial(caller, server).await.expect("a node listens");
    poll_fn(|cx| caller.poll_write(cx, invite.as_bytes()))
        .await
        .expect("an open stream");
    let mut callee = poll_fn(|cx| listener.poll_accept(cx))
        .await
        .expect("a node connects");
    [read(&mut *caller).await, read(&mut *callee).await]
}

async fn receive(socket: &dyn Datagrams) -> (SocketAddr, String) {
    let mut batch = Batch::default();
    poll_fn(|cx| socket.poll_recv(cx, &mut batch))
        .await
        .expect("an open socket");
    let (source, bytes) = batch.iter().next().expect("a datagram");
    (source, String::from_utf8_lossy(bytes).into_owned())
}

async fn read(stream: &mut dyn Stream) -> (SocketAddr, String) {
    let mut bytes = Vec::new();
    poll_fn(|cx| stream.poll_read(cx, &mut bytes, usize::MAX))
        .await
        .expect("an open stream");
    (
        stream.remote(),
        String::from_utf8_lossy(&bytes).into_owned(),
    )
}

fn connection_line(at: SocketAddr) -> String {
    format!(
        "c=IN IP{} {}\r\n",
        if at.is_ipv4() { 4 } else { 6 },
        at.ip()
    )
}

fn invite(transport: &str, caller: SocketAddr, server: SocketAddr) -> String {
    let id = simulation::world::deployment::host_of(caller.ip()).expect("a party");
    let connection = connection_line(caller);
    let sdp = format!(
        "v=0\r\no=- 1 1 IN IP4 0.0.0.0\r\ns=-\r\n{connection}t=0 0\r\nm=audio 4000 RTP/AVP 0\r\n"
    );
    format!(
        "INVITE sip:+31301111111@{server} SIP/2.0\r\nVia: SIP/2.0/{transport} {caller};branch=z9hG4bK{id}\r\n\
         From: <sip:+31201234567@{caller}>;tag=1\r\nTo: <sip:+31301111111@{server}>\r\nCall-ID: {id}\r\n\
         CSeq: 1 INVITE\r\nMax-Forwards: 70\r\nContact: <sip:{caller};transport={transport}>\r\n\
         Content-Type: application/sdp\r\nContent-Length: {}\r\n\r\n{sdp}",
        sdp.len()
    )
}
