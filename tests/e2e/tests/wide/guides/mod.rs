//! The commands of the guides, taken from their pages and run on real nodes. A block of commands that no test runs fails a test here.

mod operating;
mod using;

use testkit::build::workspace_dir;

use crate::manual::{blocks, shell_blocks};

/// A block of shell commands, with the text of its page.
#[derive(Clone, Copy)]
struct Block {
    page: &'static str,
    commands: &'static str,
}

impl Block {
    fn all_in(page: &'static str, heading: &str) -> impl Iterator<Item = Block> + use<> {
        blocks(page, heading).into_iter().map(move |commands| Block { page, commands })
    }
}

/// The blocks in the pages of `folder` that are not among `known`, each below the path of its page.
#[expect(clippy::disallowed_methods, reason = "reads the manual, outside of any simulation")]
fn blocks_missing_from(known: &[Block], folder: &str) -> Vec<String> {
    let mut missing = Vec::new();
    for entry in workspace_dir().join(folder).read_dir().expect("the manual has the folder") {
        let path = entry.expect("the folder is readable").path();
        let page = std::fs::read_to_string(&path).expect("a page is text");
        let has_other_fence = ["```bash", "```shell", "```console"].iter().any(|fence| page.contains(fence));
        assert!(!has_other_fence, "mark the commands of {} as `sh`", path.display());

        for commands in shell_blocks(&page) {
            if !known.iter().any(|block| block.page == page && block.commands == commands) {
                missing.push(format!("{}:\n{commands}", path.display()));
            }
        }
    }
    missing
}
