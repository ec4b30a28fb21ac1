//! Inputs from a release's commit, which no later edit can change.

use std::fs;

use crate::shell::{self, Failure, Run};

/// A file of the commit, or a part of one.
#[derive(Debug)]
pub struct Excerpt {
    /// The path, and for a part its line.
    pub name: String,
    /// The content.
    pub text: String,
}

impl Excerpt {
    /// The TOML blocks of a Markdown page.
    pub fn toml_blocks(&self) -> Vec<Self> {
        let mut blocks = Vec::new();
        for (start, fence) in self.text.match_indices("```toml\n") {
            if let Some((block, _)) = self.text[start + fence.len()..].split_once("```") {
                blocks.push(self.part(start, block.to_owned()));
            }
        }
        blocks
    }

    /// The string literals of Rust code that have a line break and no placeholder: the files of its tests.
    pub fn literal_files(&self) -> Vec<Self> {
        let mut files: Vec<Self> = Vec::new();
        let mut rest = self.text.as_str();
        while let Some(first) = rest.chars().next() {
            let start = self.text.len() - rest.len();
            let mut literal = String::new();
            if rest.starts_with("//") {
                take_until(&mut rest, "\n");
            } else if let Some(after) = rest.strip_prefix("'\"'") {
                rest = after;
            } else if let Some(after) = rest.strip_prefix("r#\"") {
                rest = after;
                literal = take_until(&mut rest, "\"#").to_owned();
            } else {
                rest = &rest[first.len_utf8()..];
                if first == '"' {
                    literal = take_string(&mut rest);
                }
            }
            let is_new = files.iter().all(|file| file.text != literal);
            if literal.contains('\n') && !literal.contains('{') && is_new {
                files.push(self.part(start, literal));
            }
        }
        files
    }

    fn part(&self, start: usize, text: String) -> Self {
        let before = &self.text[..start];
        let line = before.split('\n').count();
        let column = before
            .chars()
            .rev()
            .take_while(|&character| character != '\n')
            .count()
            + 1;
        Self {
            name: format!("{}:{line}:{column}", self.name),
            text,
        }
    }
}

/// The commit's files in a directory whose names end with `suffix`. It is a failure if there is none.
pub fn files(commit: &str, directory: &str, suffix: &str) -> Result<Vec<Excerpt>, Failure> {
    let paths = Run::new("git")
        .args(["ls-tree", "-r", "--name-only", commit, directory])
        .read()?;
    let mut files = Vec::new();
    for path in paths.lines().filter(|path| path.ends_with(suffix)) {
        let text = Run::new("git")
            .args(["show", &format!("{commit}:{path}")])
            .read()?;
        files.push(Excerpt {
            name: path.to_owned(),
            text,
        });
    }
    if files.is_empty() {
        return Err(Failure::Precondition {
            step: format!("reading the inputs of {commit}"),
            result: format!("{directory} has no file *{suffix}"),
        });
    }
    Ok(files)
}

/// Like [`files`], but from the working tree.
pub fn working_files(directory: &str, suffix: &str) -> Result<Vec<Excerpt>, Failure> {
    let names = Run::new("git").args(["ls-files", directory]).read()?;
    let mut files = Vec::new();
    for name in names.lines().filter(|name| name.ends_with(suffix)) {
        let path = shell::root().join(name);
        let text = fs::read_to_string(&path).map_err(Failure::file(&path))?;
        files.push(Excerpt {
            name: name.to_owned(),
            text,
        });
    }
    Ok(files)
}

fn take_until<'a>(rest: &mut &'a str, end: &str) -> &'a str {
    let (taken, after) = rest.split_once(end).unwrap_or((rest, ""));
    *rest = after;
    taken
}

/// Reads a string literal whose opening quote has been taken.
fn take_string(rest: &mut &str) -> String {
    let mut text = String::new();
    let mut characters = rest.chars();
    while let Some(character) = characters.next() {
        match character {
            '"' => break,
            '\\' => match characters.next() {
                Some('n') => text.push('\n'),
                Some('r') => text.push('\r'),
                Some('t') => text.push('\t'),
                Some('\n') => characters = characters.as_str().trim_start().chars(),
                Some('u') => {
                    let digits: String = characters
                        .by_ref()
                        .skip(1)
                        .take_while(|&digit| digit != '}')
                        .collect();
                    text.extend(
                        u32::from_str_radix(&digits, 16)
                            .ok()
                            .and_then(char::from_u32),
                    );
                }
                other => text.extend(other),
            },
            other => text.push(other),
        }
    }
    *rest = characters.as_str();
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_files_of_a_test_are_read_as_the_compiler_reads_them() {
        let code = r#"// A lone " in a comment.
f('"', "a word", "{template}\n",
  "Prefix;Rate\n\
   \"31\";\u{20ac}1\n");"#;
        let files = Excerpt {
            name: "t.rs".to_owned(),
            text: code.to_owned(),
        }
        .literal_files();
        assert_eq!(files.len(), 1);
        assert_eq!(files[0].name, "t.rs:3:3");
        assert_eq!(files[0].text, "Prefix;Rate\n\"31\";€1\n");
    }
}
