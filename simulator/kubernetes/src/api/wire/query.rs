//! Parses the query string of a request and gives typed access to its parameters.
//!
//! Invariants: an empty parameter is treated as absent, as in kube-apiserver.

use crate::api::{ApiError, ApiResult, StatusCause, write_options::FieldValidation};

/// The decoded parameters of a query string, in their original order.
#[derive(Clone, Debug, Default)]
pub(crate) struct Query(Vec<(String, String)>);

impl Query {
    pub(crate) fn parse(query: Option<&str>) -> Self {
        Self(form_urlencoded::parse(query.unwrap_or_default().as_bytes()).into_owned().collect())
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        let found = self.0.iter().find(|(known, _)| known == name);
        found.map(|(_, value)| value.as_str()).filter(|value| !value.is_empty())
    }

    /// Whether the parameter is present, even with an empty value.
    pub(crate) fn contains(&self, name: &str) -> bool {
        self.0.iter().any(|(known, _)| known == name)
    }

    /// Whether the boolean parameter `name` is present with any value other than `false`, `False` or `0`. An empty
    /// value, as in `?watch`, counts as true.
    pub(crate) fn is_flag_true(&self, name: &str) -> bool {
        let found = self.0.iter().find(|(known, _)| known == name);
        found.is_some_and(|(_, value)| !matches!(value.as_str(), "false" | "0" | "False"))
    }

    pub(crate) fn get_integer(&self, name: &str) -> ApiResult<Option<i64>> {
        let parse = |text: &str| {
            let why = || format!("strconv.ParseInt: parsing {text:?}: invalid syntax");
            text.parse().map_err(|_| ApiError::bad_request(why()))
        };
        self.get(name).map(parse).transpose()
    }

    pub(crate) fn resource_version(&self) -> ApiResult<Option<u64>> {
        let parse = |text: &str| {
            text.parse().map_err(|_| {
                ApiError::bad_request(format!(
                    "invalid resource version: resourceVersion: Invalid value: {text:?}: strconv.ParseUint: parsing {text:?}: invalid syntax"
                ))
            })
        };
        self.get("resourceVersion").map(parse).transpose()
    }

    /// Whether the request has `dryRun=All`. Any other `dryRun` value is an error. `options_kind`, such as
    /// `CreateOptions`, is used only in the error message.
    pub(crate) fn is_dry_run(&self, options_kind: &str) -> ApiResult<bool> {
        match self.get("dryRun") {
            None => Ok(false),
            Some("All") => Ok(true),
            Some(other) => {
                let message = format!("Unsupported value: [{other:?}]: supported values: \"All\"");
                let cause = StatusCause::new("FieldValueNotSupported", "dryRun", message);
                Err(ApiError::invalid_options(options_kind, &[cause]))
            }
        }
    }

    pub(crate) fn field_validation(&self, options_kind: &str) -> ApiResult<FieldValidation> {
        match self.get("fieldValidation") {
            None | Some("Warn") => Ok(FieldValidation::Warn),
            Some("Ignore") => Ok(FieldValidation::Ignore),
            Some("Strict") => Ok(FieldValidation::Strict),
            Some(other) => {
                let known = ["", "Ignore", "Strict", "Warn"];
                let cause = StatusCause::unsupported("fieldValidation", other, &known);
                Err(ApiError::invalid_options(options_kind, &[cause]))
            }
        }
    }
}

/// Decodes `%XX` escapes. Invalid escapes are left unchanged.
pub(crate) fn percent_decode(text: &str) -> String {
    percent_encoding::percent_decode_str(text).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_are_decoded() {
        let query =
            Query::parse(Some("labelSelector=a%3Db%2Cc+in+%28d%29&watch&limit=5&continue="));
        assert_eq!(query.get("labelSelector"), Some("a=b,c in (d)"));
        assert!(query.is_flag_true("watch"));
        assert_eq!(query.get_integer("limit").unwrap(), Some(5));
        assert_eq!(query.get("continue"), None);
        assert!(!Query::parse(Some("watch=false")).is_flag_true("watch"));
        assert!(Query::parse(Some("limit=x")).get_integer("limit").is_err());
    }
}
