//! The colours of pictures, after Okabe and Ito's palette for colour-blind readers. Colour is never
//! the only cue: a label or a shape conveys the same information.

/// The default colour of text and lines.
pub(crate) const INK: &str = "#1d232b";
pub(crate) const MUTED: &str = "#5f6b78";
pub(crate) const FAINT: &str = "#b9c2cc";
pub(crate) const NEUTRAL: &str = "#dde3ec";
pub(crate) const BAD: &str = "#b3261e";
pub(crate) const BYZANTINE: &str = "#7b2d9b";
pub(crate) const DATA: &str = "#0072b2";

/// Returns the colour of lines and text for the category number `index`.
pub(crate) fn strong(index: usize) -> &'static str {
    const STRONG: [&str; 11] = [
        "#0072b2", "#b87a00", "#00845f", "#b0558a", "#c45200", "#2f8fbf", "#555555", "#6a4fc0",
        "#6b8e00", "#8c4a2f", "#1a237e",
    ];
    STRONG[index % STRONG.len()]
}

/// Returns a fill behind dark text for the category number `index`.
pub(crate) const fn light(index: usize) -> &'static str {
    const LIGHT: [&str; 6] = [
        "#7cc4ee", "#f3bd6a", "#7fd1a8", "#e3a9cb", "#c3b8f0", "#e8df6b",
    ];
    LIGHT[index % LIGHT.len()]
}

/// Returns the background of the side number `index` of a partition.
pub(crate) fn side(index: usize) -> &'static str {
    const SIDES: [&str; 4] = ["#fde0dc", "#e0ecfb", "#fbf1d3", "#e6e0f5"];
    SIDES[index % SIDES.len()]
}

/// Returns the fill of a role. The roles of Raft and of swarms have the same colour in every
/// picture; any other is coloured by its position in `roles`.
pub(crate) fn role(role: &str, roles: &[&str]) -> &'static str {
    match (role, roles.iter().position(|known| *known == role)) {
        ("leader" | "seeder", _) => light(2),
        ("candidate", _) => light(5),
        ("follower" | "leecher", _) | (_, None | Some(0)) => NEUTRAL,
        (_, Some(index)) => light([1, 0, 3, 4][(index - 1) % 4]),
    }
}
