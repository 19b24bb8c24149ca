//! Tests of the operator's objects, manifests, manual and programs. They share one binary to save build time.

mod alerts;
mod broken_pipe;
mod chart;
mod crd_yaml;
mod docs;
mod examples;
mod helm;
mod http;
mod last_words;
mod objects;
mod platforms;
mod reference;
mod removal;
mod skipped;
mod stores;
mod takeover;
