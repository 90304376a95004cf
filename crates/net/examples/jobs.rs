//! A job queue that finds its workers as a service. `far` is behind a gateway, and `bob` is killed.
//! It runs in a simulation, or with the argument `sockets` on this machine's sockets.

use std::pin::pin;

use futures::future::{Either, FutureExt, select, try_join_all, try_join3};
use peerglass_net::{Net, Payload, Settings, World, services::Query, transports::WebSocket};
use tokio::{runtime::Runtime, sync::oneshot};

type Result<T = Vec<(u64, String)>> = std::result::Result<T, Box<dyn std::error::Error>>;

async fn work(net: &Net) -> Result<()> {
    let mut server = net.serve("square", "1.0.0").await?;
    while let Some(job) = server.next().await {
        let x: u64 = job.payload().decode()?;
        job.answer(Payload::json(&(x * x, net.card().name))?);
    }
    Ok(())
}

async fn dispatch(net: &Net) -> Result {
    let query = Query::new("square", "^1")?.repeatable();
    let mut workers = net.find_with(&query);
    for _ in 0..3 {
        workers.next().await;
    }
    let job = async |x: u64| Ok(net.call_with(&query, Payload::json(&x)?).await?.decode()?);
    try_join_all((1..=30).map(job)).await
}

/// Runs the application, on sockets or in the simulation. Calls `kill` when `bob` has a job.
async fn run([queue, far, gateway, ann, bob]: [Net; 5], kill: impl FnOnce()) -> Result {
    for a in [&queue, &far] {
        for b in [&queue, &far, &gateway, &ann, &bob] {
            a.add(b.card());
            b.add(a.card());
        }
        a.use_gateway(gateway.key());
    }
    gateway.become_gateway();
    let mut doomed = bob.serve("square", "1.0.0").await?;
    let killed = doomed.next().inspect(|_| kill()).map(Ok);
    let workers = try_join3(work(&ann), work(&far), killed);
    match select(pin!(dispatch(&queue)), pin!(workers)).await {
        Either::Left((results, _)) => results,
        Either::Right(_) => Err("a worker has failed".into()),
    }
}

pub(crate) fn simulated() -> Result {
    let (mut world, (kill, killed)) = (World::new(1), oneshot::channel::<()>());
    let peers = ["queue", "far", "gateway", "ann", "bob"].map(|name| world.open(name));
    world.cut("queue", "far");
    let mut queue = pin!(run(peers, || drop(kill)));
    world.run(select(killed, &mut queue))?;
    world.crash("bob");
    world.run(queue)?
}

pub(crate) fn on_sockets() -> Result {
    let (folder, main, doomed) = (tempfile::tempdir()?, Runtime::new()?, Runtime::new()?);
    let start = async |name: &str| -> Result<Net> {
        let transport = match name {
            "queue" | "far" => WebSocket::new(), // Both only dial out, so they cannot connect.
            _ => WebSocket::new().listen("127.0.0.1:0".parse()?).await?,
        };
        let settings = Settings::new(folder.path().join(name)).named(name);
        Ok(settings.carrier(transport).start().await?)
    };
    let [a, b, c, d] = ["queue", "far", "gateway", "ann"].map(|name| main.block_on(start(name)));
    let peers = [a?, b?, c?, d?, doomed.block_on(start("bob"))?];
    main.block_on(run(peers, || doomed.shutdown_background()))
}

fn main() -> Result<()> {
    let is_real = std::env::args().any(|argument| argument == "sockets");
    println!("{:?}", if is_real { on_sockets() } else { simulated() }?);
    Ok(())
}
