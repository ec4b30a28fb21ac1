//! The links, anchors and code of a Markdown file.

use std::collections::BTreeSet;

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};

/// A parsed Markdown file.
#[derive(Debug, Default)]
pub struct Page {
    /// The anchors of its headings.
    pub anchors: BTreeSet<String>,
    /// The destinations of its links and images.
    pub links: Vec<Snippet>,
    pub inline_code: Vec<Snippet>,
    /// The lines of its code blocks. A line that ends in a backslash is joined with the next.
    pub block_lines: Vec<Snippet>,
}

/// A piece of a page.
#[derive(Debug)]
pub struct Snippet {
    /// The line where it begins, counted from 1.
    pub line: usize,
    pub text: String,
}

impl Page {
    pub fn parse(markdown: &str) -> Self {
        let mut page = Self::default();
        let newlines: Vec<usize> = markdown
            .match_indices('\n')
            .map(|(offset, _)| offset)
            .collect();
        // The text since the start of the last heading or code block.
        let mut content = Snippet {
            line: 1,
            text: String::new(),
        };
        for (event, range) in Parser::new_ext(markdown, Options::ENABLE_TABLES).into_offset_iter() {
            let line = 1 + newlines.partition_point(|offset| *offset < range.start);
            match event {
                Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) => {
                    page.links.push(Snippet {
                        line,
                        text: dest_url.into_string(),
                    });
                }
                Event::Start(Tag::Heading { .. } | Tag::CodeBlock(_)) => content.text.clear(),
                Event::Text(text) => {
                    if content.text.is_empty() {
                        content.line = line;
                    }
                    content.text.push_str(&text);
                }
                Event::Code(code) => {
                    content.text.push_str(&code);
                    page.inline_code.push(Snippet {
                        line,
                        text: code.into_string(),
                    });
                }
                Event::End(TagEnd::Heading(_)) => page.add_anchor(&content.text),
                Event::End(TagEnd::CodeBlock) => page.add_block(&content),
                _ => {}
            }
        }
        page
    }

    /// Derives an anchor as GitHub does. A repeated heading gets the suffix `-1`, `-2` and so on.
    fn add_anchor(&mut self, heading: &str) {
        let mut slug = heading.to_lowercase().replace(' ', "-");
        slug.retain(|c| c.is_alphanumeric() || matches!(c, '-' | '_'));
        let mut anchor = slug.clone();
        let mut repeats = 0;
        while !self.anchors.insert(anchor) {
            repeats += 1;
            anchor = format!("{slug}-{repeats}");
        }
    }

    fn add_block(&mut self, block: &Snippet) {
        let mut lines = (block.line..).zip(block.text.lines());
        while let Some((line, first)) = lines.next() {
            let mut text = first.to_owned();
            while text.ends_with('\\')
                && let Some((_, next)) = lines.next()
            {
                text.pop();
                text.push_str(next);
            }
            self.block_lines.push(Snippet { line, text });
        }
    }
}

#[test]
fn anchors_follow_the_rules_of_github() {
    let page = Page::parse(
        "# Behind 1:1 NAT?\n## `[sip.client_ca]`\n## Limits\n## Limits\n```sh\n# comment\n```\n",
    );
    assert_eq!(
        Vec::from_iter(page.anchors),
        ["behind-11-nat", "limits", "limits-1", "sipclient_ca"]
    );
}
