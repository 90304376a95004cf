//! The parser: recursive descent, with one function per rule of the [grammar](super). Single
//! conditions are parsed in `condition.rs`.
//!
//! Only parentheses and negation recurse, and their depth is limited, so no input overflows the
//! stack.

use super::MAX_DEPTH;
use super::error::{FilterError, Problem, excerpt};
use super::lexer::{Lexeme, Token, lex};
use super::tree::Expr;

/// Parses `text` into a syntax tree.
pub(super) fn parse(text: &str) -> Result<Expr, FilterError> {
    let mut parser = Parser {
        text,
        tokens: lex(text)?,
        at: 0,
        depth: 0,
    };
    if parser.current().lexeme == Lexeme::End {
        return Err(parser.error(Problem::Empty));
    }
    let expr = parser.or()?;
    match parser.current().lexeme {
        Lexeme::End => Ok(expr),
        _ => Err(parser.expected("`&&`, `||` or the end")),
    }
}

pub(super) struct Parser<'a> {
    pub(super) text: &'a str,
    /// The tokens. The last marks the end and is never consumed.
    tokens: Vec<Token>,
    /// The index of the current token.
    at: usize,
    depth: usize,
}

impl<'a> Parser<'a> {
    fn or(&mut self) -> Result<Expr, FilterError> {
        let mut parts = Vec::new();
        loop {
            match self.and()? {
                Expr::Or(inner) => parts.extend(inner),
                other => parts.push(other),
            }
            if !self.eat("||") && !self.eat_word("or") {
                return Ok(single_or_joined(parts, Expr::Or));
            }
        }
    }

    fn and(&mut self) -> Result<Expr, FilterError> {
        let mut parts = Vec::new();
        loop {
            match self.unary()? {
                Expr::And(inner) => parts.extend(inner),
                other => parts.push(other),
            }
            if !self.eat("&&") && !self.eat_word("and") {
                return Ok(single_or_joined(parts, Expr::And));
            }
        }
    }

    fn unary(&mut self) -> Result<Expr, FilterError> {
        if self.eat("!") || self.eat_word("not") {
            return self.nested(|parser| parser.unary().map(|inner| Expr::Not(Box::new(inner))));
        }
        if self.eat("(") {
            return self.nested(|parser| {
                let inner = parser.or()?;
                if parser.eat(")") {
                    Ok(inner)
                } else {
                    Err(parser.expected("`&&`, `||` or `)`"))
                }
            });
        }
        if self.eat_word("has") {
            return self.place().map(Expr::Has);
        }
        if self.eat_word("any") {
            return if self.eat("~") {
                self.needle().map(Expr::Search)
            } else {
                Err(self.expected("`~`, as in `any ~ \"timeout\"`,"))
            };
        }
        self.test()
    }

    /// Parses one nesting level deeper. The opening token must have been consumed.
    fn nested(
        &mut self,
        inside: impl FnOnce(&mut Self) -> Result<Expr, FilterError>,
    ) -> Result<Expr, FilterError> {
        if self.depth == MAX_DEPTH {
            return Err(FilterError::new(
                self.text,
                self.tokens[self.at - 1].span.clone(),
                Problem::TooDeep,
            ));
        }
        self.depth += 1;
        let expr = inside(self);
        self.depth -= 1;
        expr
    }

    pub(super) fn current(&self) -> &Token {
        &self.tokens[self.at]
    }

    /// Returns the text of the current token, if it is a word.
    pub(super) fn word(&self) -> Option<&'a str> {
        (self.current().lexeme == Lexeme::Word).then(|| &self.text[self.current().span.clone()])
    }

    /// Consumes the current token if it is `symbol`, and returns whether it was.
    pub(super) fn eat(&mut self, symbol: &str) -> bool {
        let found = matches!(self.current().lexeme, Lexeme::Symbol(current) if current == symbol);
        self.at += usize::from(found);
        found
    }

    pub(super) fn eat_word(&mut self, word: &str) -> bool {
        let found = self.word() == Some(word);
        self.at += usize::from(found);
        found
    }

    /// Consumes the current token if `parsed` is `Ok`; otherwise reports the problem at that
    /// token.
    pub(super) fn accept<T>(&mut self, parsed: Result<T, Problem>) -> Result<T, FilterError> {
        let result = parsed.map_err(|problem| self.error(problem));
        self.at += usize::from(result.is_ok());
        result
    }

    pub(super) fn error(&self, problem: Problem) -> FilterError {
        FilterError::new(self.text, self.current().span.clone(), problem)
    }

    pub(super) fn expected(&self, wanted: &str) -> FilterError {
        let found = match self.current().lexeme {
            Lexeme::End => "the end".to_owned(),
            _ => format!("`{}`", excerpt(&self.text[self.current().span.clone()])),
        };
        self.error(Problem::Expected {
            wanted: wanted.to_owned(),
            found,
        })
    }
}

/// Returns a single part unchanged, or joins several.
fn single_or_joined(mut parts: Vec<Expr>, join: fn(Vec<Expr>) -> Expr) -> Expr {
    match parts.pop() {
        Some(only) if parts.is_empty() => only,
        last => {
            parts.extend(last);
            join(parts)
        }
    }
}
