//! Shared UI components. They use `browser`, and depend on no page.
//!
//! The body of a component runs untracked, and so do its `Children`. To redraw something when a
//! signal changes, read the signal in [`live::live`] and pass the value as a property.

pub(crate) mod badges;
pub(crate) mod chart;
pub(crate) mod confirm;
pub(crate) mod copy;
pub(crate) mod dialog;
pub(crate) mod fields;
pub(crate) mod figures;
pub(crate) mod help;
pub(crate) mod icons;
pub(crate) mod live;
pub(crate) mod notices;
pub(crate) mod page;
pub(crate) mod requests;
pub(crate) mod status;
pub(crate) mod table;
pub(crate) mod text;
pub(crate) mod times;
