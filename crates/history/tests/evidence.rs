//! A file in which nothing can be checked is refused, in every model and at every level.

use peerglass_history::Datatype::{self, Bank, Lock, Register, Set};
use peerglass_history::{Checker, Consistency, History};

use crate::{check, serial};

/// Returns a valid file with an update and two reads.
fn file(datatype: Datatype) -> String {
    let ((update, argument), (read, asked, result)) = match datatype.name() {
        "register" | "kv" => (("write", "1"), ("read", "nil", "1")),
        "counter" => (("add", "1"), ("read", "nil", "1")),
        "set" => (("add", "1"), ("read", "nil", "[1]")),
        "queue" => (("enqueue", "1"), ("dequeue", "nil", "1")),
        "lock" => (("acquire", "nil"), ("release", "nil", "nil")),
        "bank" => (("transfer", "[0 1 1]"), ("read", "nil", "[1 1]")),
        "list-append" => (
            ("txn", "[[:append 0 1]]"),
            ("txn", "[[:r 0 nil]]", "[[:r 0 [1]]]"),
        ),
        "rw-register" => (("txn", "[[:w 0 1]]"), ("txn", "[[:r 0 nil]]", "[[:r 0 1]]")),
        other => panic!("no example of {other}"),
    };
    let events = [
        (0, "invoke", update, argument),
        (0, "ok", update, argument),
        (1, "invoke", read, asked),
        (1, "ok", read, result),
    ];
    let lines = events.map(|(process, kind, f, value)| {
        format!("{{:process {process} :type :{kind} :f :{f} :value {value}}}\n")
    });
    lines.concat() + &lines[2..].concat().repeat(usize::from(datatype == Bank))
}

fn error(text: &str, checker: &Checker) -> String {
    let history = History::parse(text.as_bytes()).unwrap();
    checker.check(&history).unwrap_err().to_string()
}

#[test]
fn a_file_without_values_results_or_reads_is_never_valid() {
    for &datatype in Datatype::ALL {
        let whole = file(datatype);
        let mut broken = vec![whole.replace(":ok", ":info"), whole.replace(":ok", ":fail")];
        if datatype != Lock {
            let edited = |kind: &str| {
                let edit = |line: &str| match line.contains(kind) {
                    true => line.replace(":value", ":val"),
                    false => line.to_owned(),
                };
                whole.split_inclusive('\n').map(edit).collect()
            };
            broken.extend([":type", ":invoke", ":ok"].map(edited));
            broken.push(whole.replace("1 :type :ok", "1 :type :info"));
            broken.push(whole.split_inclusive('\n').take(2).collect());
        }
        for &level in Consistency::ALL.iter().filter(|it| datatype.supports(**it)) {
            let checker = Checker::new(datatype).consistency(level);
            let verdict = |text: &str| {
                let text = text.replace(":process 1", ":process 0");
                checker.check(&History::parse(text.as_bytes()).unwrap())
            };
            assert!(verdict(&whole).unwrap().is_valid(), "{datatype} {level}");
            for text in &broken {
                assert!(verdict(text).is_err(), "{datatype} {level}\n{text}");
            }
        }
    }
}

#[test]
fn the_error_says_what_is_missing() {
    let misspelt = file(Register).replace(":value", ":Value");
    assert!(error(&misspelt, &Checker::new(Register)).contains("the field `value`"));
    let one_read: String = file(Bank).split_inclusive('\n').take(4).collect();
    assert!(error(&one_read, &Checker::new(Bank)).contains("give the total"));
    let late = file(Set) + "{:process 0 :type :invoke :f :add :value 2} {:process 0 :type :ok}";
    let eventual = Checker::new(Set).consistency(Consistency::Eventual);
    assert!(error(&late, &eventual).contains("end the test with a read"));
}

#[test]
fn read_your_writes_needs_a_writer_that_reads_its_key() {
    let checker = Checker::new(Register).consistency(Consistency::ReadYourWrites);
    let other_key = file(Register).replace(":process 1", ":process 0 :key 7");
    for text in [file(Register), other_key] {
        assert!(error(&text, &checker).contains("after its own write"));
    }
}

#[test]
fn transactions_need_a_read_with_a_result() {
    let text = file(Datatype::RwRegister).replace("[:r 0 1]", "[:r 0]");
    let checker = Checker::new(Datatype::RwRegister).consistency(Consistency::Serializable);
    assert!(error(&text, &checker).contains("no read has a result"));
}

#[test]
fn a_run_in_progress_needs_no_read() {
    let mut history = serial(Register, &serde_json::json!([[0, ["write", 1], null]]));
    assert!(check(&history, Register, Consistency::Linearizable).is_valid());
    history.require_evidence();
    assert!(Checker::new(Register).check(&history).is_err());
}

#[test]
fn a_lost_element_is_reported_even_without_a_final_read() {
    let late_add = "{:process 0 :type :invoke :f :add :value 2}\n\
                    {:process 0 :type :ok :f :add :value 2}\n";
    let checker = Checker::new(Set).consistency(Consistency::Eventual);
    assert!(error(&(file(Set) + late_add), &checker).contains("no read began after"));
    let lost = file(Set).replace("[1]", "[]") + late_add;
    let verdict = checker.check(&History::parse(lost.as_bytes()).unwrap());
    assert!(!verdict.unwrap().is_valid());
}

#[test]
fn a_read_whose_invocation_repeats_its_result_shows_that_result() {
    let history = History::parse(file(Register).replace("nil", "1").as_bytes()).unwrap();
    assert_eq!(history.operations()[1].answer(), "1");
}
