//! Parses scenario text. Returns either a complete scenario or every error found, each with its line.

use simulator::kubernetes::control_plane::VolumeTopology;

use super::{
    Action, Cluster, Diagnostic, Expectation, Instruction, KubernetesSetup, Scenario,
    ScenarioOptions, Step, Traffic,
    fault_target::{TargetValidator, foreign_pod_error},
    lexer::{Word, split_words},
    matching,
    sentence::{FileSection, Statement},
    state::ScenarioState,
    syntax_error::syntax_diagnostic,
};

/// Parses a scenario.
///
/// # Errors
///
/// Returns all errors in the text, in line order.
pub fn parse(text: &str) -> Result<Scenario, Vec<Diagnostic>> {
    let mut reader = ScenarioParser::new(leading_comment(text));
    for (index, line) in text.lines().enumerate() {
        reader.parse_line(&Line { number: index + 1, text: line });
    }
    reader.finish(text)
}

/// Parses one line of a step, without validating it against the preceding lines.
pub(crate) fn parse_instruction(line: &str) -> Option<Instruction> {
    match matching::parse_statement(&split_words(line).ok()?, FileSection::Step).ok()? {
        Statement::Do(action) => Some(Instruction::Do(action)),
        Statement::Expect(expectation) => Some(Instruction::Expect(expectation)),
        _ => None,
    }
}

/// Returns the leading comment lines without their `#`.
fn leading_comment(text: &str) -> Vec<String> {
    let told = text.lines().map_while(|line| line.trim().strip_prefix('#'));
    told.map(|line| line.trim().to_owned()).collect()
}

/// Drops an optional colon after `step` or `finally`, which users add by analogy with `traffic:`.
fn strip_section_colon(mut words: Vec<Word>) -> Vec<Word> {
    let begins = |word: &Word| {
        let heads = ["step", "finally"];
        !word.quoted && heads.iter().any(|it| it.eq_ignore_ascii_case(&word.text))
    };
    if words.first().is_some_and(begins)
        && words.get(1).is_some_and(|it| it.text == ":" && !it.quoted)
    {
        words.remove(1);
    }
    words
}

#[derive(Clone, Copy)]
struct Line<'a> {
    number: usize,
    text: &'a str,
}

impl Line<'_> {
    fn error_for_line(self, message: impl Into<String>) -> Diagnostic {
        let indent = self.text.chars().take_while(|c| c.is_whitespace()).count();
        let length = self.text.trim().chars().count().max(1);
        Diagnostic::new(self.number, indent + 1, length, self.text, message)
    }
}

struct ScenarioParser<'a> {
    story: Vec<String>,
    place: FileSection,
    cluster: Option<Cluster>,
    traffic: Option<Traffic>,
    run_as: ScenarioOptions,
    /// Whether clients connect over TLS.
    tls: bool,
    quota_follows: bool,
    unscripted: bool,
    surroundings: KubernetesSetup,
    steps: Vec<Step>,
    finally: Vec<Expectation>,
    /// Each instruction with its line number and text, for validating their order.
    told: Vec<(Instruction, usize, &'a str)>,
    step_lines: Vec<(usize, &'a str)>,
    diagnostics: Vec<Diagnostic>,
}

impl<'a> ScenarioParser<'a> {
    fn new(story: Vec<String>) -> Self {
        Self {
            story,
            place: FileSection::Heading,
            cluster: None,
            traffic: None,
            run_as: ScenarioOptions::default(),
            tls: false,
            quota_follows: false,
            unscripted: false,
            surroundings: KubernetesSetup::default(),
            steps: Vec::new(),
            finally: Vec::new(),
            told: Vec::new(),
            step_lines: Vec::new(),
            diagnostics: Vec::new(),
        }
    }

    fn parse_line(&mut self, line: &Line<'a>) {
        let words = match split_words(line.text) {
            Ok(words) => strip_section_colon(words),
            Err(open) => {
                let text = match line.text.chars().nth(open.column - 1) {
                    Some('{') => "this brace is never closed: a YAML mapping must fit on one line",
                    _ => "this quote is never closed",
                };
                let place = (line.number, open.column, open.length);
                self.diagnostics.push(Diagnostic::new(place.0, place.1, place.2, line.text, text));
                self.recover_section(line);
                return;
            }
        };
        if words.is_empty() {
            return;
        }
        match matching::parse_statement(&words, self.place) {
            Ok(statement) => {
                if let (Statement::Do(Action::Strike(_)), Some(cluster)) =
                    (&statement, &self.cluster)
                {
                    self.diagnostics.extend(
                        foreign_pod_error(&words, &cluster.name)
                            .map(|why| line.error_for_line(why)),
                    );
                }
                self.apply_statement(statement, line);
            }
            Err(mismatch) => {
                let refused =
                    syntax_diagnostic(&words, &mismatch, (line.number, line.text), self.place);
                self.diagnostics.push(refused);
                self.recover_section(line);
            }
        }
    }

    /// Enters the section that an invalid `step` or `finally` line starts, to avoid follow-up errors.
    fn recover_section(&mut self, line: &Line<'_>) {
        let first = line.text.split_whitespace().next().unwrap_or_default();
        let first = first.trim_end_matches(':').to_ascii_lowercase();
        match first.as_str() {
            "step" if self.place != FileSection::End => self.place = FileSection::Step,
            "finally" => self.place = FileSection::End,
            _ => {}
        }
    }

    fn apply_statement(&mut self, statement: Statement, line: &Line<'a>) {
        match statement {
            Statement::Cluster(cluster) => {
                if self.cluster.replace(cluster).is_some() {
                    self.diagnostics
                        .push(line.error_for_line("a scenario can have only one `cluster` line"));
                }
            }
            Statement::Traffic(traffic) => {
                if self.traffic.replace(traffic).is_some() {
                    self.diagnostics
                        .push(line.error_for_line("a scenario can have only one `traffic:` line"));
                }
            }
            Statement::Seed(seed) => self.run_as.seed = Some(seed),
            Statement::Planted(bug) => self.run_as.planted = Some(bug),
            Statement::Known(known) => self.run_as.known = Some(known),
            Statement::VolumesIn(reach) => {
                let known = std::mem::replace(&mut self.surroundings.places.volumes, reach);
                if known != VolumeTopology::default() {
                    self.diagnostics.push(
                        line.error_for_line("a scenario can set the volume topology only once"),
                    );
                }
            }
            Statement::Unscripted => self.unscripted = true,
            Statement::Tls => self.tls = true,
            Statement::QuotaFollows => self.quota_follows = true,
            Statement::ControlPlane => self.surroundings.places.control_plane = true,
            Statement::Mesh => self.surroundings.installed.mesh = true,
            Statement::OwnedPodsOnly => self.surroundings.installed.owned_pods_only = true,
            Statement::Environment(setting) => {
                if let Some(earlier) = self.surroundings.environment.set(setting) {
                    let message = format!("an earlier line says `{earlier}`: remove one of them");
                    self.diagnostics.push(line.error_for_line(message));
                }
            }
            // The only actions allowed in the header are those that create user-owned objects.
            Statement::Do(Action::User(deed)) if self.place == FileSection::Heading => {
                let Some(own) = deed.user_object() else { return };
                if self.surroundings.own.contains(&own) {
                    self.diagnostics.push(line.error_for_line(format!("a {own} already exists")));
                }
                self.surroundings.own.push(own);
            }
            Statement::Step(title) => self.start_step(title, line),
            Statement::Finally => self.place = FileSection::End,
            Statement::Do(action) => self.add_instruction(Instruction::Do(action), line),
            Statement::Expect(expectation) => {
                self.add_instruction(Instruction::Expect(expectation), line);
            }
        }
    }

    fn start_step(&mut self, title: String, line: &Line<'a>) {
        if self.steps.iter().any(|step| step.title == title) {
            self.diagnostics
                .push(line.error_for_line(format!("a step named \"{title}\" already exists")));
        }
        self.place = FileSection::Step;
        self.steps.push(Step { title, instructions: Vec::new() });
        self.step_lines.push((line.number, line.text));
    }

    fn add_instruction(&mut self, instruction: Instruction, line: &Line<'a>) {
        self.told.push((instruction.clone(), line.number, line.text));
        match (self.place, instruction) {
            (FileSection::End, Instruction::Expect(expectation)) => self.finally.push(expectation),
            (_, instruction) => {
                if let Some(step) = self.steps.last_mut() {
                    step.instructions.push(instruction);
                }
            }
        }
    }

    fn finish(mut self, text: &str) -> Result<Scenario, Vec<Diagnostic>> {
        self.check_required_sections(text);
        if let Some(cluster) = &mut self.cluster {
            cluster.tls = self.tls;
            cluster.quota_follows = self.quota_follows;
        }
        if let Some(cluster) = &self.cluster {
            let mut story =
                ScenarioState::new(cluster, self.traffic.is_some(), &self.surroundings.own);
            story.unscripted = self.unscripted;
            let has_zones = self.surroundings.places.volumes == VolumeTopology::Zone;
            let mut aims = TargetValidator { pods: Some(cluster.size), has_zones };
            for (instruction, number, text) in &self.told {
                if let Err(why) = story
                    .apply_instruction(instruction)
                    .and_then(|()| aims.validate_instruction(instruction))
                {
                    self.diagnostics.push(Line { number: *number, text }.error_for_line(why));
                    break; // Further errors would only be consequences of this one.
                }
            }
        }
        match self.cluster {
            Some(cluster) if self.diagnostics.is_empty() => Ok(Scenario {
                story: self.story,
                run_as: self.run_as,
                cluster,
                traffic: self.traffic,
                surroundings: self.surroundings,
                unscripted: self.unscripted,
                steps: self.steps,
                finally: self.finally,
            }),
            _ => {
                self.diagnostics.sort_by_key(|diagnostic| (diagnostic.line, diagnostic.column));
                Err(self.diagnostics)
            }
        }
    }

    /// Reports missing sections and empty steps. Skipped if other lines have errors, because the missing part may be
    /// among them.
    fn check_required_sections(&mut self, text: &str) {
        if !self.diagnostics.is_empty() {
            return;
        }
        for (step, (number, text)) in self.steps.iter().zip(&self.step_lines) {
            if step.instructions.is_empty() {
                let line = Line { number: *number, text };
                self.diagnostics
                    .push(line.error_for_line("this step has no actions or expectations"));
            }
        }
        let last = Line {
            number: text.lines().count().max(1),
            text: text.lines().last().unwrap_or_default(),
        };
        if self.cluster.is_none() {
            let message = "the file ends without a line `cluster NAME: size SIZE, version VERSION`";
            self.diagnostics.push(last.error_for_line(message));
        }
        if self.steps.is_empty() {
            self.diagnostics
                .push(last.error_for_line("the file ends without a single `step \"TITLE\"`"));
        }
    }
}
