//! Items that only the crates of this workspace use. They are not part of the stable API.

use peerglass_core::expose;
use serde_json::Value;

use crate::history::History;
use crate::names::Datatype;

expose! {
    pub trait HistoryExt for History {
        fn invoke_command(&mut self, process: u64, datatype: Datatype, command: &Value) -> usize;
        fn complete_command(&mut self, operation: usize, datatype: Datatype, result: Value);
        fn require_evidence(&mut self);
    }
}
