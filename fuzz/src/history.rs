//! Jepsen's histories, as EDN and as JSON, and the checkers on whatever those hold.

use peerglass_history::{Checker, Datatype, History};

/// The readers tell the formats apart by their first bytes, so both corpora go through here.
pub(crate) fn file(bytes: &[u8]) {
    let Ok(history) = History::parse(bytes) else {
        return;
    };
    for datatype in Datatype::ALL {
        let mut is_stronger_valid = false;
        for consistency in datatype.consistencies() {
            let checker = Checker::new(*datatype).consistency(*consistency);
            let Ok(verdict) = checker.steps(200).check(&history) else {
                break;
            };
            assert!(!is_stronger_valid || verdict.anomalies().is_empty());
            is_stronger_valid |= verdict.is_valid();
        }
    }
}
