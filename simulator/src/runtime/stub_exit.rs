//! The user's rules for how a container that runs no program ends, in a pod that is meant to complete.

use std::str::FromStr;

/// An exit code for one image, or for all. It parses from `IMAGE=CODE` or `CODE`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StubExit {
    image: Option<String>,
    code: u8,
}

#[derive(Debug, thiserror::Error)]
#[error("expected CODE or IMAGE=CODE, with an exit code from 0 to 255")]
pub struct InvalidExitCode;

impl FromStr for StubExit {
    type Err = InvalidExitCode;

    fn from_str(text: &str) -> Result<Self, InvalidExitCode> {
        let (image, code) =
            text.rsplit_once('=').map_or((None, text), |(image, code)| (Some(image), code));
        Ok(Self {
            image: image.map(str::to_owned),
            code: code.parse().map_err(|_| InvalidExitCode)?,
        })
    }
}

impl StubExit {
    /// A rule that names the image wins over one that does not.
    pub(super) fn code_for_image(rules: &[Self], image: &str) -> Option<i32> {
        let matching = rules.iter().filter(|it| it.image.as_ref().is_none_or(|it| it == image));
        matching.max_by_key(|it| it.image.is_some()).map(|it| it.code.into())
    }
}
