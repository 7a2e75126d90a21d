//! [`Script`]: a file of conversations, and the same file with new answers. `README.md` has the format.

use anyhow::{Result, bail};

use crate::files;
use crate::options::{Line, Options};

#[derive(Debug)]
pub(crate) struct Script {
    /// The path below `conversations`.
    name: String,
    pub(crate) conversations: Vec<Conversation>,
    /// All lines but the answers.
    lines: Vec<String>,
}

#[derive(Debug)]
pub(crate) struct Conversation {
    pub(crate) title: String,
    pub(crate) steps: Vec<Step>,
    option_lines: Vec<Line>,
}

#[derive(Debug)]
pub(crate) struct Step {
    /// The file and the number of the step's first line.
    pub(crate) place: String,
    pub(crate) action: Action,
    pub(crate) text: String,
    /// Its own options, and those of its conversation and its file.
    pub(crate) options: Options,
    /// The recorded lines, without their marks.
    pub(crate) answer: Vec<String>,
    option_lines: Vec<Line>,
    /// The index in [`Script::lines`] of the line before which the answer stands.
    end: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    Preparation,
    Request,
    Tool,
}

impl Script {
    pub(crate) fn read(name: &str) -> Result<Script> {
        Script::parse(name, &files::read(format!("conversations/{name}"))?)
    }

    /// Writes the file with the answers that its steps have now.
    pub(crate) fn write(&self) -> Result<()> {
        files::write(format!("conversations/{}", self.name), &self.text())
    }

    pub(crate) fn steps(&self) -> impl DoubleEndedIterator<Item = &Step> {
        self.conversations.iter().flat_map(|conversation| &conversation.steps)
    }

    pub(crate) fn parse(name: &str, text: &str) -> Result<Script> {
        let mut script = Script { name: name.to_owned(), conversations: Vec::new(), lines: Vec::new() };
        let mut file_options = Vec::new();
        for (number, line) in (1..).zip(text.lines()) {
            if !line.starts_with("< ") {
                script.lines.push(line.to_owned());
            }
            if !line.trim().is_empty() && !line.starts_with('#') {
                script.add(format!("{name}:{number}"), line, &mut file_options)?;
            }
        }
        for Conversation { steps, option_lines, .. } in &mut script.conversations {
            for step in steps {
                step.options = Options::parse(step.option_lines.iter().chain(&*option_lines).chain(&file_options))?;
            }
        }
        Ok(script)
    }

    fn add(&mut self, place: String, line: &str, file_options: &mut Vec<Line>) -> Result<()> {
        let (mark, rest) = line.split_at_checked(2).unwrap_or_default();
        let (text, end) = (rest.trim().to_owned(), self.lines.len());
        let is_option = mark == "  " && !rest.starts_with("  ");
        if mark == "= " {
            self.conversations.push(Conversation { title: text, steps: Vec::new(), option_lines: Vec::new() });
            return Ok(());
        }
        match (self.conversations.last_mut(), Action::of(mark)) {
            (None, _) if is_option => file_options.push(Line { place, text }),
            (None, _) => bail!("{place}: expected an option or a conversation"),
            (Some(conversation), Some(action)) => conversation.steps.push(Step::new(place, action, text, end)),
            (Some(conversation), None) => match conversation.steps.last_mut() {
                None if is_option => conversation.option_lines.push(Line { place, text }),
                Some(step) if mark == "< " => step.answer.push(rest.to_owned()),
                Some(step) if is_option => {
                    step.option_lines.push(Line { place, text });
                    step.end = end;
                }
                Some(step) if mark == "  " => {
                    step.text += &format!(" {text}");
                    step.end = end;
                }
                _ => bail!("{place}: neither a conversation, a step nor an option"),
            },
        }
        Ok(())
    }

    fn text(&self) -> String {
        let mut lines = self.lines.clone();
        for step in self.steps().rev() {
            lines.splice(step.end..step.end, step.answer.iter().map(|line| format!("< {line}")));
        }
        lines.join("\n") + "\n"
    }
}

impl Step {
    /// The name of the step's API, tool or preparation.
    pub(crate) fn name(&self) -> &str {
        self.text.split(' ').next().unwrap_or_default()
    }

    fn new(place: String, action: Action, text: String, end: usize) -> Step {
        Step { place, action, text, options: Options::default(), answer: Vec::new(), option_lines: Vec::new(), end }
    }
}

impl Action {
    fn of(mark: &str) -> Option<Action> {
        match mark {
            "+ " => Some(Action::Preparation),
            "> " => Some(Action::Request),
            "$ " => Some(Action::Tool),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str =
        "  node 2\n  ignore a\n\n= title\n  ignore b\n+ topic\n> Fetch {\n    }\n  node 3\n< old\n# Why.\n$ tool\n";

    #[test]
    fn a_step_has_its_own_options_and_those_around_it() {
        let script = Script::parse("file", TEXT).unwrap();
        let [topic, fetch, _] = &script.conversations[0].steps[..] else { panic!("{script:?}") };
        assert_eq!((fetch.place.as_str(), fetch.text.as_str()), ("file:7", "Fetch { }"));
        assert_eq!((topic.options.node, fetch.options.node), (Some(2), Some(3)));
        assert_eq!(fetch.options.ignore, ["b", "a"]);
    }

    #[test]
    fn new_answers_replace_the_old_and_all_else_stays() {
        let mut script = Script::parse("file", TEXT).unwrap();
        script.conversations[0].steps[1].answer = vec!["new".to_owned()];
        script.conversations[0].steps[2].answer = vec!["line".to_owned()];
        assert_eq!(script.text(), TEXT.replace("old", "new") + "< line\n");
    }

    #[test]
    fn a_line_that_fits_nowhere_is_reported_with_its_place() {
        for text in ["\n> Fetch {}", "= title\n< {}", "= title\nFetch {}", "= title\n  nod 2\n> Fetch {}"] {
            assert!(Script::parse("file", text).unwrap_err().to_string().starts_with("file:2"), "{text}");
        }
    }
}
