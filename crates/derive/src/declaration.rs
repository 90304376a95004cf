//! Parses a type declaration and rejects the shapes that have no wire format.

use syn::ext::IdentExt;
use syn::{
    Attribute, Data, DeriveInput, Error, Fields, Ident, LitStr, Member, Path, Result, Type,
    parse_quote,
};

/// A struct or enum that the derive macros support.
pub(crate) struct Declaration {
    pub(crate) ident: Ident,
    /// The path of the `message` module, as the user's crate names it.
    pub(crate) module: Path,
    pub(crate) protocol: Option<String>,
    pub(crate) is_enum: bool,
    /// The variants of an enum. A struct is treated as a single variant.
    pub(crate) variants: Vec<Variant>,
}

pub(crate) struct Variant {
    /// `Self` or `Self::Variant`.
    pub(crate) path: Path,
    /// The name in snake case.
    pub(crate) name: String,
    pub(crate) fields: Vec<Field>,
}

pub(crate) struct Field {
    pub(crate) member: Member,
    /// The name in records. An unnamed field takes the name of its variant.
    pub(crate) name: String,
    pub(crate) ty: Type,
}

impl Declaration {
    /// Parses `input`. `root` is the default of `#[message(crate = "…")]`.
    pub(crate) fn parse(input: &DeriveInput, root: Path) -> Result<Self> {
        if !input.generics.params.is_empty() {
            let why = "cannot derive for a generic type: use concrete, owned field types";
            return Err(Error::new_spanned(&input.generics, why));
        }
        let (root, protocol) = options(&input.attrs, root)?;
        Ok(Self {
            ident: input.ident.clone(),
            module: parse_quote!(#root::message),
            protocol,
            is_enum: matches!(input.data, Data::Enum(_)),
            variants: variants(input)?,
        })
    }
}

/// Returns the values of `crate` and `protocol`.
fn options(attributes: &[Attribute], mut root: Path) -> Result<(Path, Option<String>)> {
    let mut protocol = None;
    for attribute in attributes.iter().filter(|it| is_message_attribute(it)) {
        attribute.parse_nested_meta(|option| {
            if option.path.is_ident("crate") {
                root = option.value()?.parse::<LitStr>()?.parse()?;
            } else if option.path.is_ident("protocol") {
                protocol = Some(protocol_name(&option.value()?.parse()?)?);
            } else {
                let why = "unknown option: expected `protocol = \"…\"` or `crate = \"…\"`";
                return Err(option.error(why));
            }
            Ok(())
        })?;
    }
    Ok((root, protocol))
}

/// Validates a protocol name, which becomes part of stream names, filters and Wireshark fields.
fn protocol_name(literal: &LitStr) -> Result<String> {
    let name = literal.value();
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_';
    if name.starts_with(|c: char| c.is_ascii_lowercase()) && name.chars().all(is_allowed) {
        return Ok(name);
    }
    let why =
        "invalid protocol name: use a lowercase letter, then lowercase letters, digits or `_`";
    Err(Error::new_spanned(literal, why))
}

fn variants(input: &DeriveInput) -> Result<Vec<Variant>> {
    let refuse = |why| Err(Error::new_spanned(&input.ident, why));
    match &input.data {
        Data::Struct(data) => Ok(vec![variant(
            parse_quote!(Self),
            &input.ident,
            &data.fields,
        )?]),
        Data::Enum(data) if data.variants.is_empty() => {
            refuse("cannot derive for an enum without variants: add one, or use a unit struct")
        }
        Data::Enum(data) => data.variants.iter().map(enum_variant).collect(),
        Data::Union(_) => refuse("cannot derive for a union: use an enum"),
    }
}

fn enum_variant(declared: &syn::Variant) -> Result<Variant> {
    refuse_options(&declared.attrs)?;
    if let Some((_, discriminant)) = &declared.discriminant {
        let why = "variants are numbered in declaration order: remove the discriminant";
        return Err(Error::new_spanned(discriminant, why));
    }
    let ident = &declared.ident;
    variant(parse_quote!(Self::#ident), ident, &declared.fields)
}

fn variant(path: Path, ident: &Ident, fields: &Fields) -> Result<Variant> {
    if matches!(fields, Fields::Unnamed(_)) && fields.len() > 1 {
        let why = format!("records show fields by name: write `{ident} {{ name: Type, … }}`");
        return Err(Error::new_spanned(fields, why));
    }
    let name = snake_case(&ident.unraw().to_string());
    let field = |(field, member): (&syn::Field, Member)| {
        refuse_options(&field.attrs)?;
        let own_name = field.ident.as_ref().map(|ident| ident.unraw().to_string());
        Ok(Field {
            member,
            name: own_name.unwrap_or_else(|| name.clone()),
            ty: field.ty.clone(),
        })
    };
    let fields = fields.iter().zip(fields.members()).map(field);
    let fields = fields.collect::<Result<_>>()?;
    Ok(Variant { path, name, fields })
}

fn refuse_options(attributes: &[Attribute]) -> Result<()> {
    let why = "variants and fields take no options: put `#[message(…)]` on the type";
    let misplaced = attributes.iter().find(|it| is_message_attribute(it));
    misplaced.map_or(Ok(()), |attribute| Err(Error::new_spanned(attribute, why)))
}

fn is_message_attribute(attribute: &Attribute) -> bool {
    attribute.path().is_ident("message")
}

/// Converts `FindNode` to `find_node`. A run of capitals is one word: `IHAVE` becomes `ihave`.
fn snake_case(name: &str) -> String {
    let mut snake = String::new();
    let mut in_word = false;
    for letter in name.chars() {
        if in_word && letter.is_uppercase() {
            snake.push('_');
        }
        in_word = letter.is_lowercase() || letter.is_numeric();
        snake.extend(letter.to_lowercase());
    }
    snake
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unsupported_declarations_are_refused_with_a_remedy() {
        for (source, remedy) in [
            ("struct A<T>(T);", "use concrete, owned field types"),
            ("struct A<'a>(&'a str);", "use concrete, owned field types"),
            ("union A { a: u8 }", "use an enum"),
            ("enum A {}", "add one"),
            ("enum A { B = 3 }", "remove the discriminant"),
            ("enum A { B(u8, u8) }", "write `B { name: Type, … }`"),
            ("enum A { #[message(x)] B }", "on the type"),
            ("struct A { #[message(x)] a: u8 }", "on the type"),
            ("#[message(name = \"a\")] struct A;", "expected `protocol"),
            ("#[message(protocol = \"\")] struct A;", "lowercase letter"),
            ("#[message(protocol = \"a/b\")] struct A;", "digits or `_`"),
        ] {
            let parsed = Declaration::parse(&syn::parse_str(source).unwrap(), parse_quote!(root));
            let error = parsed.err().expect(source).to_string();
            assert!(error.contains(remedy), "{source}: {error}");
        }
    }

    #[test]
    fn names_are_split_into_words() {
        let names = ["Ping", "FindNode", "IHAVE", "Phase2Ack", "Find_Node"];
        let snake = ["ping", "find_node", "ihave", "phase2_ack", "find_node"];
        assert_eq!(names.map(snake_case), snake);
    }
}
