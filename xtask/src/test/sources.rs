//! Finds Rust tests by what they use, without compiling them.
//!
//! A test uses what stands in its body, and in the functions of the same file that it names. The
//! search works on tokens, because the tests in `proptest!` are not valid Rust.

use std::collections::BTreeSet;

use proc_macro2::{Delimiter, TokenStream, TokenTree};

/// How a call of `test_support::seeds` appears among a function's words.
const SEEDS: &str = "seeds(";
const PROPTEST: &str = "proptest";

struct Function {
    name: String,
    is_test: bool,
    /// The identifiers in the body. Those that are called also appear with `(`.
    words: BTreeSet<String>,
}

/// Returns the names of all tests in `source`.
pub(super) fn tests(source: &str) -> Vec<String> {
    let tests = functions(source).into_iter().filter(|it| it.is_test);
    tests.map(|it| it.name).collect()
}

/// Returns the names of the property tests in `source`, and of the tests that call `seeds`.
pub(super) fn generated_tests(source: &str) -> Vec<String> {
    if !source.contains(SEEDS) && !source.contains(PROPTEST) {
        return Vec::new();
    }
    let mut functions = functions(source);
    let mut wanted = vec![SEEDS.to_owned(), PROPTEST.to_owned()];
    let mut tests = Vec::new();
    while let Some(word) = wanted.pop() {
        for user in functions.extract_if(.., |it| it.words.contains(&word)) {
            match user.is_test {
                true => tests.push(user.name),
                false => wanted.push(user.name),
            }
        }
    }
    tests
}

/// The compiler reports a file that has no valid tokens.
fn functions(source: &str) -> Vec<Function> {
    source.parse().map(functions_in).unwrap_or_default()
}

fn functions_in(tokens: TokenStream) -> Vec<Function> {
    let mut functions = Vec::new();
    let (mut previous, mut name, mut is_test) = (String::new(), None, false);
    for token in tokens {
        match token {
            TokenTree::Ident(word) if previous == "fn" && name.is_none() => {
                previous.clear();
                name = Some(word.to_string());
            }
            TokenTree::Ident(word) => previous = word.to_string(),
            TokenTree::Group(group) if group.delimiter() != Delimiter::Brace => {
                previous.clear();
                // `#[test]` and `#[tokio::test(…)]`, but not `#[cfg(test)]`.
                is_test |= group.delimiter() == Delimiter::Bracket
                    && (group.stream().into_iter()).any(|it| it.to_string() == "test");
            }
            TokenTree::Group(block) => match name.take() {
                Some(name) => functions.push(Function {
                    name,
                    is_test: std::mem::take(&mut is_test),
                    words: words(block.stream()),
                }),
                None => functions.extend(functions_in(block.stream()).into_iter().map(|mut it| {
                    it.words
                        .extend((previous == PROPTEST).then(|| previous.clone()));
                    it
                })),
            },
            TokenTree::Punct(_) | TokenTree::Literal(_) => {}
        }
    }
    functions
}

fn words(tokens: TokenStream) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    let mut previous = None;
    for token in tokens {
        match (token, previous.take()) {
            (TokenTree::Ident(word), _) => {
                found.insert(word.to_string());
                previous = Some(word);
            }
            (TokenTree::Group(group), callee) => {
                let callee = callee.filter(|_| group.delimiter() == Delimiter::Parenthesis);
                found.extend(callee.map(|it| format!("{it}(")));
                found.extend(words(group.stream()));
            }
            _ => {}
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOURCE: &str = r#"
        const CALLBACK: fn(u8) -> u8 = |it| { it };
        fn cases() -> Vec<u64> { draw().collect() }
        fn draw() -> Range<u64> { test_support::seeds(0..4) }
        #[cfg(test)]
        mod tests {
            fn helper() {}
            #[test]
            fn direct() { assert!(seeds(0..4).all(holds)) }
            #[tokio::test(start_paused = true)]
            async fn indirect() { run(cases) }
            proptest! {
                #[test]
                fn property(it in 0..4) {}
            }
            #[test]
            fn fixed() { let seeds = "seeds(0..4)"; for seed in seeds {} }
        }
    "#;

    #[test]
    fn tests_are_told_from_other_functions() {
        assert_eq!(tests(SOURCE), ["direct", "indirect", "property", "fixed"]);
    }

    #[test]
    fn a_test_is_generated_if_it_reaches_seeds_or_is_a_property() {
        assert_eq!(generated_tests(SOURCE), ["property", "direct", "indirect"]);
    }
}
