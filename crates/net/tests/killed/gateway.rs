//! A sender on WebSocket only, two service providers on the LAN only, and a gateway between them.
//!
//! The sender writes numbered messages to one provider, and makes numbered calls to both. Each
//! program appends what it does to files, which the judge compares.

use std::collections::BTreeSet;
use std::net::TcpListener;
use std::path::Path;
use std::time::Duration;

use peerglass_core::Rng;
use peerglass_net::services::{Query, Service};
use peerglass_net::transports::WebSocket;
use peerglass_net::{Card, Net, Settings, Strangers};

use super::{
    Program, append, durable, enable_loopback, kills, lines, note, read, set, wait, write,
};

pub(super) const JUDGE: &str = "judge of the gateway";
pub(super) const PARTS: [&str; 4] = ["gateway", "receiver", "provider", "sender"];
const PAUSE: Duration = Duration::from_millis(20);

pub(super) fn judge(folder: &Path) {
    enable_loopback();
    // The gateway keeps its address over restarts. No other program is in this namespace.
    let address = TcpListener::bind("127.0.0.1:0").unwrap().local_addr();
    let text = format!(
        "carriers = ['websocket', 'lan']\nwebsocket.listen = '{0}'\nwebsocket.address = 'ws://{0}'\n\
         strangers = 'welcome'\ngateway.forward = true",
        address.unwrap()
    );
    std::fs::write(folder.join("gateway.toml"), text).unwrap();
    let count = |file: &str| lines(&folder.join(file)).len();
    let progress = |what: &str| {
        let before = ["delivered", "answered"].map(count);
        wait(what, || {
            count("delivered") > before[0] && count("answered") > before[1]
        });
    };
    let mut programs = PARTS.map(|name| Program::start(name, folder));
    let mut rng = Rng::new(23);
    let kills = kills(4);
    let mut order: Vec<usize> = (0..kills).map(|kill| kill % PARTS.len()).collect();
    rng.shuffle(&mut order);
    progress("messages and calls cross the gateway");
    durable::check(folder);
    for who in order {
        std::thread::sleep(rng.duration(Duration::ZERO, PAUSE * 5));
        programs[who].kill();
        programs[who] = Program::start(PARTS[who], folder);
        // Most kills hit running traffic, and some a recovery.
        if rng.chance(0.7) {
            progress("messages and calls resume after a kill");
        }
    }
    let said = set(&folder.join("said"));
    wait("every accepted message arrives", || {
        said.is_subset(&set(&folder.join("heard")))
    });
    durable::check(folder);
    // Kill the sender first, so that the others have recorded everything that it knows of.
    programs[3].kill();
    let delivered = set(&folder.join("delivered"));
    wait("what is called delivered is there", || {
        delivered.is_subset(&set(&folder.join("heard")))
    });
    drop(programs);

    for file in ["heard", "ran"] {
        let all = lines(&folder.join(file));
        assert_eq!(
            all.len(),
            BTreeSet::from_iter(&all).len(),
            "{file} twice: {all:?}"
        );
    }
    let [ran, answered, refused] = ["ran", "answered", "refused"].map(|it| set(&folder.join(it)));
    assert!(
        answered.is_subset(&ran),
        "a call was answered without running"
    );
    assert!(
        refused.is_disjoint(&ran),
        "a call ran, and its caller was told otherwise"
    );
    let messages = count("heard");
    let calls = ran.len();
    println!("{messages} messages arrived and {calls} calls ran once each, over {kills} kills");
}

pub(super) async fn play(part: &str, folder: &Path) {
    let settings = Settings::new(folder.join(part)).strangers(Strangers::Welcome);
    let settings = match part {
        "gateway" => Settings::read(&folder.join("gateway.toml")).unwrap(),
        "sender" => settings.carrier(WebSocket::new()),
        _ => settings,
    };
    let net = settings.start().await.unwrap();
    let cards = folder.join(format!("{part}.card"));
    note(&mut append(&cards), &net.card().to_string());
    if part == "gateway" {
        return std::future::pending().await;
    }
    net.use_gateway(net.add(card(&net, "gateway", folder).await));
    match part {
        "sender" => {
            let receiver = net.add(card(&net, "receiver", folder).await);
            tokio::join!(
                write(net.clone(), receiver, PAUSE, folder),
                call(&net, folder),
                durable::publish(&net, folder)
            );
        }
        "receiver" => drop(tokio::join!(
            read(net.clone(), folder),
            serve(&net, folder),
            durable::consume(&net, folder)
        )),
        _ => serve(&net, folder).await,
    }
}

async fn card(net: &Net, part: &str, folder: &Path) -> Card {
    loop {
        match lines(&folder.join(format!("{part}.card"))).pop() {
            Some(text) if text.parse::<Card>().is_ok() => return text.parse().unwrap(),
            _ => net.sleep(PAUSE).await,
        }
    }
}

async fn serve(net: &Net, folder: &Path) {
    let service = Service::new("echo", "1.0.0").unwrap().public();
    let mut server = net.serve_with(service).await.unwrap();
    let mut ran = append(&folder.join("ran"));
    while let Some(request) = server.next().await {
        let number = String::from_utf8(request.body().to_vec()).unwrap();
        note(&mut ran, &number);
        request.answer(number);
    }
}

/// Makes calls that must run at most once, and records the outcome of each.
async fn call(net: &Net, folder: &Path) {
    let query = Query::new("echo", "^1").unwrap().trust_anyone();
    let query = query.timeout(Duration::from_millis(500));
    let files = ["called", "answered", "refused"].map(|file| folder.join(file));
    let [mut called, mut answered, mut refused] = files.each_ref().map(|file| append(file));
    for number in lines(&files[0]).len().. {
        let number = number.to_string();
        note(&mut called, &number);
        match net.call_with(&query, number.clone()).await {
            Ok(answer) => {
                assert_eq!(answer.body(), number.as_bytes());
                note(&mut answered, &number);
            }
            Err(error) if error.may_have_run() => {}
            Err(_) => note(&mut refused, &number),
        }
        net.sleep(PAUSE).await;
    }
}
