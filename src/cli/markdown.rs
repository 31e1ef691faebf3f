//! Turns pages of the manual into a help topic. They use only headings, paragraphs, lists, links and code.

/// Returns `page` with headings in capitals, one line for each paragraph or item, and indented code.
pub(super) fn plain(page: &str) -> String {
    let mut blocks = Vec::new();
    for (part, is_code) in page.split("```").zip([false, true].into_iter().cycle()) {
        if is_code {
            // The closing fence has the block's indentation.
            let (code, indentation) = part.rsplit_once('\n').unwrap_or_default();
            let lines =
                code.lines().skip(1).map(|line| format!("    {}", line.strip_prefix(indentation).unwrap_or(line)));
            blocks.push(lines.collect::<Vec<_>>().join("\n"));
            continue;
        }
        let lines: Vec<_> = part.lines().map(str::trim).collect();
        let paragraphs = lines.chunk_by(|line, next| !line.is_empty() && !next.is_empty() && !is_item(next));
        blocks.extend(paragraphs.map(|lines| paragraph(&lines.join(" "))).filter(|text| !text.is_empty()));
    }
    blocks.join("\n\n") + "\n"
}

fn is_item(line: &str) -> bool {
    line.starts_with("- ") || line.split_once(". ").is_some_and(|(number, _)| number.parse::<u8>().is_ok())
}

fn paragraph(markdown: &str) -> String {
    let mut text = markdown.replace("**", "").replace('`', "'");
    while let Some((head, tail)) = text.split_once("](")
        && let Some(((before, label), (_, after))) = head.rsplit_once('[').zip(tail.split_once(')'))
    {
        text = [before, label, after].concat();
    }
    if text.starts_with('#') { text.trim_start_matches(['#', ' ']).to_uppercase() } else { text }
}

#[cfg(test)]
mod tests {
    #[test]
    fn code_stays_as_it_is_and_markup_goes() {
        let page = "## Steps\n\n1. Run `this`\n   [now](a.md#b).\n2. **Then:**\n\n   ```yaml\n   a: `[b](c)`\n     d\n   ```\n";
        assert_eq!(super::plain(page), "STEPS\n\n1. Run 'this' now.\n\n2. Then:\n\n    a: `[b](c)`\n      d\n");
    }
}
