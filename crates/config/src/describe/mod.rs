//! Descriptions of the settings: the reference page, the JSON Schema, and the fields of forms.

pub(crate) mod form;
pub(crate) mod json_schema;
pub(crate) mod reference;
