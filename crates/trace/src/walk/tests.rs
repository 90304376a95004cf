use super::*;

fn row(seq: u64, cause: Option<u64>, kind: &str, (peer, other): (u32, Option<u32>)) -> Row {
    // The operation is at p1, which sends requests and receives responses.
    let is_response = (kind == "received") == (peer == 1);
    let name = if is_response { "NODES" } else { "FIND_NODE" };
    Row {
        seq,
        time: Time::from_millis(1000 + seq * 10),
        peer: Peer(peer),
        cause,
        kind: kind.to_owned(),
        other: other.map(Peer),
        protocol: Some("kad".to_owned()),
        name: Some(name.to_owned()),
        bytes: Some(71),
        ..Row::default()
    }
}

fn step(seq: u64, cause: u64, name: &str, peer: Option<u32>) -> Row {
    let fields = peer
        .map(|peer| ("peer".to_owned(), Value::Peer(Peer(peer))))
        .into_iter()
        .collect();
    Row {
        name: Some(name.to_owned()),
        operation: Some("kad#7".to_owned()),
        bytes: None,
        fields,
        ..row(seq, Some(cause), "step", (1, None))
    }
}

fn walk(rows: &[Row]) -> (Walk, Vec<u64>) {
    let mut walk = Walk::new(Peer(1), "kad#7");
    let part = rows
        .iter()
        .filter(|row| walk.add(row))
        .map(|row| row.seq)
        .collect();
    (walk, part)
}

#[test]
fn requests_and_their_answers_are_found_by_cause() {
    let rows = [
        row(0, None, "command", (1, None)),
        step(1, 0, "query", Some(4)),
        row(2, Some(0), "sent", (1, Some(4))),
        // The same command causes a message to another peer, which is not part of this operation.
        row(3, Some(0), "sent", (1, Some(5))),
        row(4, Some(2), "received", (4, Some(1))),
        // The responder also contacts a third peer.
        row(5, Some(4), "sent", (4, Some(9))),
        row(6, Some(4), "sent", (4, Some(1))),
        row(7, Some(6), "received", (1, Some(4))),
        step(8, 7, "answer", Some(4)),
        row(9, Some(7), "sent", (1, Some(6))),
    ];
    let (walk, part) = walk(&rows);
    assert_eq!(part, [1, 2, 4, 6, 7, 8]);
    std::assert_matches!(
        walk.moments()[1],
        Moment::Request { fate: Fate::Answered(after), .. } if after == Duration::from_millis(50)
    );
    assert_eq!(
        walk.cost(),
        Cost {
            time: Duration::from_millis(70),
            requests: 1,
            answered: 1,
            lost: 0,
            bytes: 71
        }
    );
}

#[test]
fn a_response_through_the_application_counts() {
    let rows = [
        step(1, 0, "ask", Some(4)),
        row(2, Some(0), "sent", (1, Some(4))),
        row(3, Some(2), "received", (4, Some(1))),
        row(4, Some(3), "event", (4, None)),
        row(5, Some(4), "command", (4, None)),
        row(6, Some(5), "sent", (4, Some(1))),
        row(7, Some(6), "received", (1, Some(4))),
    ];
    let (walk, part) = walk(&rows);
    assert_eq!(part, [1, 2, 3, 6, 7]);
    assert_eq!((walk.cost().answered, walk.is_settled()), (1, true));
}

#[test]
fn a_response_to_a_shared_request_counts() {
    let rows = [
        step(1, 0, "ask", Some(4)),
        row(2, Some(0), "sent", (1, Some(4))),
        row(3, Some(2), "received", (4, Some(1))),
        // Caused by another peer's request.
        row(4, Some(99), "sent", (4, Some(1))),
        row(5, Some(4), "received", (1, Some(4))),
        step(6, 5, "block", None),
    ];
    assert_eq!(walk(&rows).0.cost().answered, 1);
}

#[test]
fn lost_requests_and_lost_responses_differ() {
    let asked = [
        step(1, 0, "query", Some(4)),
        row(2, Some(0), "sent", (1, Some(4))),
    ];
    let fate = |rest: &[Row]| {
        let (walk, _) = walk(&[&asked[..], rest].concat());
        let Moment::Request { fate, .. } = walk.moments()[1] else {
            panic!("a request")
        };
        fate
    };
    assert_eq!(fate(&[]), Fate::Unknown);
    assert_eq!(
        fate(&[row(3, Some(2), "dropped", (1, Some(4)))]),
        Fate::Lost
    );
    let arrived = row(3, Some(2), "received", (4, Some(1)));
    assert_eq!(fate(std::slice::from_ref(&arrived)), Fate::Arrived);
    let answer = row(4, Some(3), "sent", (4, Some(1)));
    assert_eq!(
        fate(&[arrived, answer, row(5, Some(4), "dropped", (4, Some(1)))]),
        Fate::AnswerLost
    );
}

/// Returns `row` as a message of type `name` with the id 1.
fn message(name: &str, row: Row) -> Row {
    Row {
        name: Some(name.to_owned()),
        fields: vec![("id".to_owned(), Value::Number(1))],
        ..row
    }
}

/// Returns the fate of a `request` that p4 answers in record 4, with a probe in record 5.
fn fate_beside_a_probe(request: &str, rest: &[Row]) -> Fate {
    let begun = [
        step(1, 0, "query", Some(4)),
        message(request, row(2, Some(0), "sent", (1, Some(4)))),
        row(3, Some(2), "received", (4, Some(1))),
        message("NODES", row(4, Some(3), "sent", (4, Some(1)))),
        message("FIND_NODE", row(5, Some(3), "sent", (4, Some(1)))),
    ];
    let (walk, _) = walk(&[&begun[..], rest].concat());
    let Moment::Request { fate, .. } = walk.moments()[1] else {
        panic!("a request")
    };
    fate
}

fn lost(seq: u64, sent: u64) -> Row {
    row(seq, Some(sent), "dropped", (4, Some(1)))
}

fn arrives(seq: u64, sent: u64) -> Row {
    row(seq, Some(sent), "received", (1, Some(4)))
}

#[test]
fn a_request_sent_in_return_is_not_the_answer() {
    let answered = Fate::Answered(Duration::from_millis(40));
    for request in ["FIND_NODE", "GET_VALUE"] {
        let fate = |rest: &[Row]| fate_beside_a_probe(request, rest);
        assert_eq!(fate(&[lost(6, 4), arrives(7, 5)]), Fate::AnswerLost);
        assert_eq!(fate(&[arrives(6, 5), lost(7, 4)]), Fate::AnswerLost);
        assert_eq!(fate(&[arrives(6, 5)]), Fate::Arrived);
        assert_eq!(fate(&[lost(6, 5)]), Fate::Arrived);
        assert_eq!(fate(&[arrives(6, 4), lost(7, 5)]), answered);
        assert_eq!(fate(&[arrives(6, 4), arrives(7, 5)]), answered);
    }
}

#[test]
fn another_message_is_the_answer_if_the_operation_acts_on_it() {
    let rest = [lost(6, 4), arrives(7, 5), step(8, 7, "found", None)];
    let answered = Fate::Answered(Duration::from_millis(60));
    assert_eq!(fate_beside_a_probe("ASK", &rest), answered);
}

#[test]
fn a_duplicate_does_not_undo_an_answer() {
    let answered = Fate::Answered(Duration::from_millis(40));
    for copy in [
        row(7, Some(2), "received", (4, Some(1))),
        row(7, Some(2), "dropped", (1, Some(4))),
        arrives(7, 4),
        lost(7, 4),
    ] {
        let fate = fate_beside_a_probe("FIND_NODE", &[arrives(6, 4), copy]);
        assert_eq!(fate, answered);
    }
}

#[test]
fn a_real_node_links_the_response_to_its_request() {
    let (walk, _) = walk(&[
        step(1, 0, "query", Some(4)),
        row(2, Some(0), "sent", (1, Some(4))),
        arrives(3, 2),
    ]);
    assert_eq!(walk.cost().answered, 1);
}

#[test]
fn a_request_in_flight_is_printed_without_an_outcome() {
    let rows = [
        step(1, 0, "query", Some(4)),
        row(2, Some(0), "sent", (1, Some(4))),
    ];
    let text = walk(&rows).0.to_string();
    assert!(text.contains("before the records end"), "{text}");
}
