//! Rebuilds keyhost when a file is added to an embedded directory. The embedding macro only notices
//! changes to existing files.

fn main() {
    for folder in ["wit", "templates"] {
        println!("cargo::rerun-if-changed={folder}");
    }
}
