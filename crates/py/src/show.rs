//! The fields that a peer written in Python shows in replays: those that its `@shows` method
//! lists (`peerglass.show`), or else its attributes.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use peerglass_core::internal::ShowExt;
use peerglass_core::{Peer, Show, Time};
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedStr;
use pyo3::types::{PyDict, PyString, PyType};

use crate::class::Class;
use crate::error::PeerglassError;
use crate::text::{Snapshot, as_text, attributes_of, is_enum_member, slots_of};

/// The maximum number of attributes that a protocol without `@shows` shows.
const MAX_ATTRIBUTES: usize = 32;
/// Maximum characters of an attribute `role` that gives a peer its colour.
const MAX_ROLE_CHARS: usize = 32;

/// A field as Python lists it: its kind, name and part, and its contents.
pub(crate) type Field<'py> = (PyBackedStr, PyBackedStr, PyBackedStr, Bound<'py, PyAny>);

/// Lists the fields of `object`, a peer of `class`. `attributes` caches their texts between calls.
pub(crate) fn list(
    class: &Class,
    object: &Bound<'_, PyAny>,
    attributes: &mut Attributes,
    show: &mut Show<'_>,
) -> PyResult<()> {
    let hook = intern!(object.py(), "__peerglass_show__");
    attributes.inspect(object.get_type(), hook)?;
    let mut listed = None;
    if attributes.has_hook {
        listed = Some(attributes.call_hook(object, hook)?);
    } else if class.shows_attributes {
        attributes.update(object);
    }
    let mut result = Ok(());
    show.when_changed("python", attributes.version, |show| {
        result = list_all(class, object, attributes, listed, show);
    });
    result
}

/// Lists the attributes, and the fields that the hook has `listed`.
fn list_all(
    class: &Class,
    object: &Bound<'_, PyAny>,
    attributes: &mut Attributes,
    listed: Option<Bound<'_, PyAny>>,
    show: &mut Show<'_>,
) -> PyResult<()> {
    let mut fields: Vec<Field<'_>> = Vec::new();
    if let Some(listed) = listed {
        fields = listed.extract()?;
        // Equal drawings can differ in their records, as 0.0 and -0.0 do.
        let is_comparable = fields.iter().all(|(kind, ..)| kind != "drawing");
        attributes.listed = is_comparable.then(|| listed.unbind());
    }
    if class.runs_another(show.me().0) {
        // As the first role, it gives the peer its own colour and caption in every renderer.
        let listed = fields.iter().find(|(kind, ..)| kind == "role");
        let role = listed
            .map(|(.., role)| as_text(role))
            .or_else(|| attributes.role());
        let role = role.map(|role| format!(": {role}")).unwrap_or_default();
        show.role("class", &format!("{}{role}", object.get_type().name()?));
    }
    attributes.show(show);
    fields.into_iter().try_for_each(|field| add(field, show))
}

/// What a peer showed last: its public attributes as text, or the fields of its hook.
#[derive(Default)]
pub(crate) struct Attributes {
    /// The class that `has_hook` and `slots` describe. A peer can assign to its `__class__`.
    class: Option<Py<PyType>>,
    /// Whether the class has `__peerglass_show__`.
    has_hook: bool,
    slots: Vec<Py<PyAny>>,
    list: Vec<Attribute>,
    /// The hook's last result, if an equal one means the same records.
    listed: Option<Py<PyAny>>,
    /// What the hook keeps between its calls for this peer.
    kept: Option<Py<PyDict>>,
    /// Changes whenever the fields may have changed.
    version: u64,
}

/// Returns a number that no earlier incarnation of a peer has had as its version.
fn new_version() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    NEXT.fetch_add(1, Relaxed)
}

struct Attribute {
    name: PyBackedStr,
    text: String,
    is_role: bool,
    snapshot: Option<Snapshot>,
}

impl Attributes {
    /// Examines a class only once, because that takes longer than a short handler.
    fn inspect(&mut self, class: Bound<'_, PyType>, hook: &Bound<'_, PyString>) -> PyResult<()> {
        if !self.class.as_ref().is_some_and(|known| known.is(&class)) {
            (self.has_hook, self.slots) = (class.hasattr(hook)?, slots_of(&class));
            self.class = Some(class.unbind());
            self.version = new_version();
        }
        Ok(())
    }

    fn call_hook<'py>(
        &mut self,
        object: &Bound<'py, PyAny>,
        hook: &Bound<'py, PyString>,
    ) -> PyResult<Bound<'py, PyAny>> {
        let py = object.py();
        let kept = self.kept.get_or_insert_with(|| PyDict::new(py).unbind());
        let listed = object.call_method1(hook, (kept.bind(py),))?;
        let is_same = match &self.listed {
            Some(last) => listed.eq(last)?,
            None => false,
        };
        if !is_same {
            self.version = new_version();
        }
        Ok(listed)
    }

    fn update(&mut self, object: &Bound<'_, PyAny>) {
        let old_count = self.list.len();
        let (mut count, mut unchanged) = (0, 0);
        for (name, value) in attributes_of(object, &self.slots).take(MAX_ATTRIBUTES) {
            match self.list.get_mut(count) {
                Some(old) if old.name == name && old.is_unchanged(&value) => unchanged += 1,
                Some(old) => *old = Attribute::new(name, value),
                None => self.list.push(Attribute::new(name, value)),
            }
            count += 1;
        }
        self.list.truncate(count);
        if unchanged < count.max(old_count) {
            self.version = new_version();
        }
    }

    fn role(&self) -> Option<String> {
        let role = self.list.iter().find(|attribute| attribute.is_role);
        role.map(|role| role.text.clone())
    }

    fn show(&self, show: &mut Show<'_>) {
        for attribute in &self.list {
            match attribute.is_role {
                true => show.role(&attribute.name, &attribute.text),
                false => show.value(&attribute.name, attribute.text.as_str()),
            }
        }
    }
}

impl Attribute {
    fn new(name: PyBackedStr, value: Bound<'_, PyAny>) -> Self {
        let text = as_text(&value);
        let is_role = name == "role"
            && (value.is_instance_of::<PyString>() || is_enum_member(&value))
            && (1..=MAX_ROLE_CHARS).contains(&text.chars().count());
        Self {
            name,
            text,
            is_role,
            snapshot: Snapshot::of(&value),
        }
    }

    /// Returns whether `value` is unchanged since `text` was computed from it.
    fn is_unchanged(&self, value: &Bound<'_, PyAny>) -> bool {
        self.snapshot.as_ref().is_some_and(|old| old.matches(value))
    }
}

pub(crate) fn add((kind, name, part, contents): Field<'_>, show: &mut Show<'_>) -> PyResult<()> {
    match &*kind {
        "role" => show.role(&name, contents.extract()?),
        "value" => show.value(&name, contents.extract::<&str>()?),
        "cells" => {
            let (first, cells): (u64, Vec<(String, bool)>) = contents.extract()?;
            show.cells(&name, first, cells);
        }
        "buckets" => {
            let (peers, capacity): (Vec<u32>, Option<usize>) = contents.extract()?;
            let peers: Vec<Peer> = peers.into_iter().map(Peer).collect();
            show.bucket(&name, &part, &peers, capacity);
        }
        "tree" => {
            let (parent, label): (Option<String>, String) = contents.extract()?;
            show.tree_node(&name, &part, parent.as_deref(), &label);
        }
        "countdown" => {
            let due = Duration::try_from_secs_f64(contents.extract()?).map_err(|_| {
                PeerglassError::new_err(format!(
                    "the countdown `{name}` is due at {contents}: pass a time such as cx.now + 2"
                ))
            })?;
            show.countdown(&name, Time::ZERO + due);
        }
        "drawing" => {
            let (line, kind, arguments): (PyBackedStr, PyBackedStr, _) = contents.extract()?;
            draw(&kind, &name, &arguments, show)?;
            if let Some(why) = show.refusal() {
                return Err(PeerglassError::new_err(format!("{line}: {why}")));
            }
        }
        _ => return Err(unknown(&kind, &name)),
    }
    Ok(())
}

/// Calls the drawing primitive `kind` with `name` and its further `arguments`.
fn draw(kind: &str, name: &str, arguments: &Bound<'_, PyAny>, show: &mut Show<'_>) -> PyResult<()> {
    let text = |at: usize| arguments.get_item(at)?.extract::<PyBackedStr>();
    let real = |at: usize| arguments.get_item(at)?.extract::<f64>();
    let flag = |at: usize| arguments.get_item(at)?.is_truthy();
    let peers = || -> PyResult<Vec<Peer>> {
        let numbers: Vec<u32> = arguments.get_item(0)?.extract()?;
        Ok(numbers.into_iter().map(Peer).collect())
    };
    match kind {
        "label" => show.label(name, &text(0)?),
        "message_label" => show.message_label(name, &text(0)?),
        "edges" => show.edges(name, &peers()?, flag(1)?),
        "place" => show.place(real(0)?, real(1)?),
        "ring_place" => show.ring_place(real(0)?, &text(1)?),
        "ring_mark" => show.ring_mark(name, real(0)?, flag(1)?),
        "ring_arc" => show.ring_arc(name, real(0)?, real(1)?),
        "group" => show.group(name, &peers()?),
        "cut" => show.cut(name),
        "graph_node" => show.graph_node(name, &text(0)?, &text(1)?, flag(2)?),
        "graph_edge" => show.graph_edge(name, &text(0)?, &text(1)?, &text(2)?, flag(3)?),
        "plot" => show.plot(name, &text(0)?, real(1)?),
        "plot_since" => {
            let since = Duration::try_from_secs_f64(real(1)?).unwrap_or_default();
            show.plot_since(name, &text(0)?, Time::ZERO + since);
        }
        "threshold" => show.threshold(name, &text(0)?, real(1)?),
        "lane" => show.lane(),
        "interval" => show.interval(name, &text(0)?, flag(1)?),
        "linearization_point" => show.linearization_point(name),
        _ => return Err(unknown(kind, name)),
    }
    Ok(())
}

fn unknown(kind: &str, name: &str) -> PyErr {
    PeerglassError::new_err(format!(
        "the field `{name}` is of the unknown kind `{kind}`: use the methods of pg.Show"
    ))
}
