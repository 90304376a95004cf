//! [`Timeline`]: a page with one column per worker, in which concurrent operations overlap.

use peerglass_core::Time;
use peerglass_core::internal::escape;

use crate::workloads::{HistoryPoint, Operation, Outcome, preview};

/// The maximum number of operations on the page.
const MAX_OPERATIONS: usize = 10_000;

const HEAD: &str = "<!doctype html>
<meta charset=utf-8>
<title>Timeline</title>
<style>
body { font: 12px sans-serif }
main { position: relative }
div { position: absolute; width: 170px; padding: 0 4px; border-radius: 3px; overflow: hidden }
.ok { background: #b8dcf5 } .fail { background: #f7c4c4 } .info { background: #fbe0a6 }
</style>
";

#[derive(Debug, Default)]
pub(super) struct Timeline {
    /// The HTML so far: one `div` for each listed operation.
    boxes: String,
    count: usize,
}

impl Timeline {
    pub(super) fn add(&mut self, operation: &Operation, outcome: &Outcome, at: HistoryPoint) {
        self.count += 1;
        if self.count > MAX_OPERATIONS {
            return;
        }
        let result = match outcome {
            Outcome::Ok(value) => preview(value),
            Outcome::Fail(problem) | Outcome::Info(problem) => {
                format!("{}: {problem}", preview(&operation.value))
            }
        };
        let text = escape::attribute(&format!("{} {} {result}", operation.process, operation.f));
        let class = Outcome::NAMES[outcome.index()];
        let index = operation.invoked.index;
        let left = 184 * operation.worker;
        let top = 16 * index;
        let height = 16 * (at.index - index + 1) - 2;
        let [start, end] = [operation.invoked.time, at.time].map(Time::as_secs_f64);
        self.boxes += &format!(
            "<div class={class} style='left:{left}px;top:{top}px;height:{height}px' \
             title='operation {index}, {start:.4} s to {end:.4} s, {class}: {text}'>{text}</div>\n"
        );
    }

    pub(super) fn html(&self) -> String {
        let all = self.count;
        let listed = self.count.min(MAX_OPERATIONS);
        format!(
            "{HEAD}<p>{listed} of {all} operations in the order of the history, each with its \
             process. Blue is ok, red is fail, and yellow is info.</p>\n<main>\n{}</main>\n",
            self.boxes
        )
    }
}
