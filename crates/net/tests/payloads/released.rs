//! Callers of version 0.1.0 rely on auto traits and on type inference.

use std::panic::{RefUnwindSafe, UnwindSafe};

use bytes::Bytes;
use peerglass_net::{Item, Message, Net, Question, Received, Sent, Settings, World};

use super::pair;

const _: () = {
    const fn is_shared<T: Send + Sync + Unpin>() {}
    const fn is_unwind_safe<T: UnwindSafe + RefUnwindSafe>() {}
    const fn is_send<T: Send>() {}
    const fn is_unpin<T: Unpin>() {}
    is_shared::<(Net, Sent, Item, Message)>();
    is_unwind_safe::<(Item, Message, Question, Received)>();
    is_send::<Settings>();
    is_unpin::<World>();
};

fn sendable<F: Future + Send>(future: F) -> F {
    future
}

async fn broadcast_any(net: &Net, body: impl Into<Bytes>) -> usize {
    net.broadcast("news", body).await.unwrap()
}

#[test]
fn bodies_and_names_need_no_annotations() {
    let (mut world, alice, bob) = pair();
    let body = world.run(async {
        assert_eq!(sendable(alice.broadcast("news", vec![1, 2])).await, Ok(1));
        assert_eq!(broadcast_any(&alice, &b"more"[..]).await, 1);
        let answer = sendable(alice.request(bob.key(), "", Vec::new())).await;
        assert_eq!(answer, Ok(Bytes::new()));
        sendable(alice.close()).await;
        match bob.next().await {
            Some(Item::Broadcast(broadcast)) => broadcast.body,
            other => panic!("{other:?}"),
        }
    });
    assert_eq!(body.unwrap(), [1, 2][..]);
    assert!(Settings::new("a.db").carriers(["lan"]).is_ok());
    assert!(Settings::new("a.db").carriers([String::new()]).is_err());
}
