//! A binary with a single test, which must run the first simulation of its process.

mod first_run;
