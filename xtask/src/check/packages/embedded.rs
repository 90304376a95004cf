//! Finds code that needs a file outside its package, which `cargo package` would not pack.
//!
//! The search follows `mod` declarations, and skips items under `#[cfg(test)]`. Of a path that
//! `concat!` builds, it sees only the literals.

use std::path::{Component, Path, PathBuf};

use proc_macro2::{TokenStream, TokenTree};
use syn::visit::{self, Visit};
use syn::{Attribute, Expr, Item, ItemMod, Lit};

/// Returns the text of a file, by its path in the package.
type Read<'a> = &'a dyn Fn(&Path) -> Option<String>;

/// Returns the problems of the target that starts at `root`, a path in the package.
pub(super) fn judge(root: &Path, read: Read) -> Vec<String> {
    judge_file(root, root.with_file_name(""), read)
}

fn judge_file(file: &Path, modules: PathBuf, read: Read) -> Vec<String> {
    let Some(syntax) = read(file).and_then(|text| syn::parse_file(&text).ok()) else {
        return vec![format!(
            "{} is missing or invalid: run `cargo check`",
            file.display()
        )];
    };
    let mut search = Search {
        file,
        modules,
        read,
        problems: Vec::new(),
    };
    if !is_for_tests(&syntax.attrs) {
        search.visit_file(&syntax);
    }
    search.problems
}

struct Search<'a> {
    file: &'a Path,
    /// The folder of the current module's children.
    modules: PathBuf,
    read: Read<'a>,
    problems: Vec<String>,
}

impl Visit<'_> for Search<'_> {
    fn visit_item(&mut self, item: &Item) {
        let attributes: &[Attribute] = match item {
            Item::Const(item) => &item.attrs,
            Item::Fn(item) => &item.attrs,
            Item::Impl(item) => &item.attrs,
            Item::Mod(item) => &item.attrs,
            Item::Static(item) => &item.attrs,
            _ => &[],
        };
        if !is_for_tests(attributes) {
            visit::visit_item(self, item);
        }
    }

    fn visit_item_mod(&mut self, module: &ItemMod) {
        self.modules.push(module.ident.to_string());
        visit::visit_item_mod(self, module);
        if let Some(path) = module.attrs.iter().find_map(path_attribute) {
            let file = self.file.with_file_name(path);
            self.require_inside(&file);
            self.problems.extend(judge(&file, self.read));
        } else if module.content.is_none() {
            let mut file = self.modules.join("mod.rs");
            if (self.read)(&file).is_none() {
                file = self.modules.with_extension("rs");
            }
            self.problems
                .extend(judge_file(&file, self.modules.clone(), self.read));
        }
        self.modules.pop();
    }

    fn visit_macro(&mut self, call: &syn::Macro) {
        if let Some(name) = call.path.segments.last() {
            self.search_macro(&name.ident.to_string(), call.tokens.clone());
        }
    }
}

impl Search<'_> {
    /// The arguments of a macro are only tokens, which may call further macros.
    fn search_macro(&mut self, name: &str, arguments: TokenStream) {
        if ["include", "include_bytes", "include_str"].contains(&name) {
            let path = literals(arguments);
            return match path.strip_prefix("CARGO_MANIFEST_DIR/") {
                Some(from_package) => self.require_inside(Path::new(from_package)),
                None => self.require_inside(&self.file.with_file_name(path)),
            };
        }
        let mut name = String::new();
        for token in arguments {
            match token {
                TokenTree::Group(group) => {
                    self.search_macro(&std::mem::take(&mut name), group.stream())
                }
                TokenTree::Punct(mark) if mark.as_char() == '!' => {}
                other => name = other.to_string(),
            }
        }
    }

    fn require_inside(&mut self, path: &Path) {
        let depth = path
            .components()
            .try_fold(0_usize, |depth, part| match part {
                Component::Normal(_) => Some(depth + 1),
                Component::CurDir => Some(depth),
                Component::ParentDir => depth.checked_sub(1),
                Component::RootDir | Component::Prefix(_) => None,
            });
        if depth.is_none() {
            self.problems.push(format!(
                "{} needs {}, which is outside the package: move it in, or link it as \
                 crates/trace/build.rs describes",
                self.file.display(),
                path.display()
            ));
        }
    }
}

/// Concatenates the string literals among `tokens`.
fn literals(tokens: TokenStream) -> String {
    let text = |token| match token {
        TokenTree::Group(group) => Some(literals(group.stream())),
        other => Some(syn::parse2::<syn::LitStr>(other.into()).ok()?.value()),
    };
    tokens.into_iter().filter_map(text).collect()
}

fn is_for_tests(attributes: &[Attribute]) -> bool {
    let mut lists = attributes
        .iter()
        .filter_map(|it| it.meta.require_list().ok());
    lists.any(|list| {
        let condition = list.tokens.to_string().replace(' ', "");
        list.path.is_ident("cfg") && (condition == "test" || condition.starts_with("all(test,"))
    })
}

fn path_attribute(attribute: &Attribute) -> Option<String> {
    let Expr::Lit(value) = &attribute.meta.require_name_value().ok()?.value else {
        return None;
    };
    match &value.lit {
        Lit::Str(path) if attribute.path().is_ident("path") => Some(path.value()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problems(lib: &str) -> Vec<String> {
        let files = [
            ("src/lib.rs", lib),
            ("src/a/mod.rs", "mod b;"),
            ("src/a/b.rs", r#"include!("../../../x");"#),
            ("src/../../x.rs", ""),
        ];
        judge(Path::new("src/lib.rs"), &|path| {
            let (_, text) = files.iter().find(|(name, _)| Path::new(name) == path)?;
            Some((*text).to_owned())
        })
    }

    #[test]
    fn a_file_outside_the_package_is_reported() {
        for lib in [
            "mod a;",
            "#[cfg(not(test))] mod a { mod b; }",
            r#"#[path = "../../x.rs"] mod x;"#,
            r#"#![doc = include_str!("../../x")]"#,
            r#"const X: &[u8] = include_bytes!(concat!(env!("CARGO_MANIFEST_DIR"), "/../x"));"#,
            r#"macro_rules! m { ($p:literal) => { [include_str!(concat!("../../", $p))] }; }"#,
        ] {
            let found = problems(lib);
            assert_eq!(found.len(), 1, "{lib}: {found:?}");
            assert!(found[0].contains("outside the package"), "{found:?}");
        }
    }

    #[test]
    fn files_of_the_package_and_test_code_pass() {
        for lib in [
            r#"const X: &str = include_str!("../x");"#,
            "#[cfg(test)] mod a;",
            r#"#[cfg(all(test, unix))] const X: &str = include_str!("../../x");"#,
        ] {
            assert_eq!(problems(lib), [""; 0], "{lib}");
        }
    }
}
