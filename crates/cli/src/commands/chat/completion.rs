//! Tab completion of commands, names of people and groups, and paths.

use std::borrow::Cow;
use std::fs;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use peerglass_core::plain::is_obeyed;
use rustyline::completion::Completer;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::validate::Validator;
use rustyline::{Context, Helper};

use super::layout;
use super::typed::{COMMANDS, path_of};

/// The names to complete. The conversation writes them, and the line editor's thread reads them.
#[derive(Clone, Debug, Default)]
pub(super) struct Completion(Arc<Mutex<Names>>);

#[derive(Debug, Default)]
struct Names {
    people: Vec<String>,
    groups: Vec<String>,
    /// Whether the line answers a question, so that it cannot be a command.
    is_answer: bool,
    /// The prompt that the editor is drawing.
    prompt: String,
    /// Whether the line that is being typed has any text.
    has_draft: bool,
}

impl Completion {
    pub(super) fn set_names(
        &self,
        people: impl Iterator<Item = String>,
        groups: impl Iterator<Item = String>,
    ) {
        let mut names = self.names();
        (names.people, names.groups) = (people.collect(), groups.collect());
    }

    /// Sets whether the next line answers a question.
    pub(super) fn expect_answer(&self, is_answer: bool) {
        self.names().is_answer = is_answer;
    }

    /// Returns whether the last line had any text when the editor returned.
    pub(super) fn had_draft(&self) -> bool {
        self.names().has_draft
    }

    fn names(&self) -> MutexGuard<'_, Names> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns where the last part of `line` begins, and what can replace it.
    fn candidates(&self, line: &str) -> (usize, Vec<String>) {
        let (start, mut all) = match path_start(line).map(|start| (start, paths(&line[start..]))) {
            Some((start, paths)) if !paths.is_empty() => (start, paths),
            _ => self.words(line),
        };
        // Other users choose these names, and the line editor would print their control characters
        // unescaped.
        all.retain(|candidate| !candidate.contains(is_obeyed));
        all.sort();
        (start, all)
    }

    fn words(&self, line: &str) -> (usize, Vec<String>) {
        let first = usize::from(line.starts_with('/'));
        let start = line.rfind(' ').map_or(first, |space| space + 1);
        let before = line[first..start].to_ascii_uppercase();
        let before: Vec<&str> = before.split_whitespace().collect();
        let names = self.names();
        let people = &names.people[..];
        let groups = &names.groups[..];
        let (keywords, names): (&str, &[&[String]]) = match before[..] {
            _ if names.is_answer => ("", &[people]),
            [] => (COMMANDS, &[people]),
            ["GROUP"] => ("ADD CREATE LEAVE REMOVE", &[groups]),
            ["GROUP", "ADD" | "CREATE" | "LEAVE" | "REMOVE"] => ("", &[groups]),
            ["HISTORY"] => ("", &[people, groups]),
            ["PROFILE"] => ("NAME PICTURE STATUS", &[]),
            ["SEND"] => ("FILE", &[]),
            ["SEND", "FILE"] | ["PROFILE", "PICTURE", ..] => ("", &[]),
            _ => ("", &[people]),
        };
        let names = names.iter().copied().flatten().map(String::as_str);
        let typed = line[start..].to_lowercase();
        let all = keywords.split_whitespace().chain(names);
        let all = all.filter(|word| word.to_lowercase().starts_with(&typed));
        (start, all.map(|word| format!("{word} ")).collect())
    }
}

/// Returns where the path begins, if `line` is a command that takes one. It may contain spaces.
fn path_start(line: &str) -> Option<usize> {
    let capitals = line.to_ascii_uppercase();
    let command = capitals.strip_prefix('/').unwrap_or(&capitals);
    let mut commands = ["SEND FILE ", "PROFILE PICTURE "].into_iter();
    let path = commands.find_map(|words| command.strip_prefix(words))?;
    Some(line.len() - path.len())
}

/// Returns the paths that begin with `typed`. Hidden files match only after their dot is typed.
fn paths(typed: &str) -> Vec<String> {
    let separator = typed.rfind(std::path::is_separator);
    let (folder, prefix) = typed.split_at(separator.map_or(0, |slash| slash + 1));
    let listed = fs::read_dir(path_of(if folder.is_empty() { "." } else { folder }));
    let entries = listed.into_iter().flatten().flatten();
    let matching = entries.filter_map(|entry| {
        let name = entry.file_name().into_string().ok()?;
        let is_hidden = name.starts_with('.') && prefix.is_empty();
        (name.starts_with(prefix) && !is_hidden).then(|| {
            let end = if entry.path().is_dir() { '/' } else { ' ' };
            format!("{folder}{name}{end}")
        })
    });
    matching.collect()
}

impl Completer for Completion {
    type Candidate = String;

    fn complete(
        &self,
        line: &str,
        cursor: usize,
        _: &Context<'_>,
    ) -> rustyline::Result<(usize, Vec<String>)> {
        Ok(self.candidates(&line[..cursor]))
    }
}

/// The editor asks for a hint after every edit, and does not return a line that Ctrl-C ends.
impl Hinter for Completion {
    type Hint = String;

    fn hint(&self, line: &str, _: usize, _: &Context<'_>) -> Option<String> {
        self.names().has_draft = !line.is_empty();
        None
    }
}

/// The only hook into the editor's drawing. The editor asks for the prompt first, then the line.
impl Highlighter for Completion {
    fn highlight_prompt<'b, 's: 'b, 'p: 'b>(&'s self, prompt: &'p str, _: bool) -> Cow<'b, str> {
        prompt.clone_into(&mut self.names().prompt);
        layout::rows("", prompt, layout::columns()).into()
    }

    fn highlight<'l>(&self, line: &'l str, _: usize) -> Cow<'l, str> {
        layout::rows(&self.names().prompt, line, layout::columns()).into()
    }
}

impl Validator for Completion {}
impl Helper for Completion {}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the lines that Tab offers.
    fn completed(line: &str) -> Vec<String> {
        let completion = Completion::default();
        let people = ["bob", "Zoë", "bo\u{202e}x"].map(str::to_owned);
        let groups = ["tea", "t\x1b[2J"].map(str::to_owned);
        completion.set_names(people.into_iter(), groups.into_iter());
        let (start, all) = completion.candidates(line);
        let whole = |word: &String| format!("{}{word}", &line[..start]);
        all.iter().map(whole).collect()
    }

    #[test]
    fn commands_and_names_without_control_characters_are_completed() {
        assert_eq!(completed("/hi"), ["/HISTORY "]);
        assert_eq!(completed("dm b"), ["dm bob "]);
        assert_eq!(completed("GROUP t"), ["GROUP tea "]);
        assert_eq!(completed("GROUP ADD tea zoë"), ["GROUP ADD tea Zoë "]);
        assert_eq!(completed("profile p"), ["profile PICTURE "]);
    }

    #[test]
    fn a_path_with_spaces_is_completed_and_then_the_receiver() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("my cat.jpg"), "").unwrap();
        fs::write(folder.path().join(".hidden"), "").unwrap();
        fs::create_dir(folder.path().join("trip")).unwrap();
        let send = |rest: &str| format!("send file {}/{rest}", folder.path().display());
        assert_eq!(completed(&send("")), [send("my cat.jpg "), send("trip/")]);
        assert_eq!(completed(&send("my c")), [send("my cat.jpg ")]);
        assert_eq!(completed(&send("my cat.jpg b")), [send("my cat.jpg bob ")]);
    }
}
