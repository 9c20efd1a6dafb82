//! Reads a passphrase from the terminal.
//!
//! The `age` crate's prompt sends Ctrl-C only to its own process, so the rest of a pipeline or script
//! would continue.

use std::fs::File;
use std::io::{self, ErrorKind, Read, Write};
use std::thread;
use std::time::{Duration, Instant};

use age::secrecy::SecretString;
use keyhost_secrets::terminal;
use rustix::process::{Signal, kill_current_process_group};
use rustix::termios::{
    InputModes, LocalModes, OptionalActions, SpecialCodeIndex, tcgetattr, tcsetattr,
};
use zeroize::Zeroizing;

/// The longest line that a Linux terminal delivers, in bytes.
const MAXIMUM_LINE: usize = 4096;

const CTRL_C: u8 = 3;

/// Shows `prompt`, and reads a line without echoing it. Fails with [`ErrorKind::Interrupted`] after
/// Ctrl-C, and with [`ErrorKind::UnexpectedEof`] after Ctrl-D.
pub(super) fn read(prompt: &str) -> io::Result<SecretString> {
    let mut terminal = File::options().read(true).write(true).open("/dev/tty")?;
    let original = tcgetattr(&terminal)?;

    // Ctrl-C ends the line instead of the process, which must first turn the echo back on.
    let mut hidden = original.clone();
    hidden.local_modes -= LocalModes::ECHO | LocalModes::ECHONL | LocalModes::ISIG;
    hidden.local_modes |= LocalModes::ICANON;
    hidden.input_modes |= InputModes::ICRNL;
    hidden.special_codes[SpecialCodeIndex::VEOL] = CTRL_C;

    tcsetattr(&terminal, OptionalActions::Now, &hidden)?;
    let line = read_line(&mut terminal, prompt);
    tcsetattr(&terminal, OptionalActions::Now, &original)?;
    terminal.write_all(b"\n")?;

    match line?.split_last() {
        Some((b'\n', typed)) => str::from_utf8(typed)
            .map(SecretString::from)
            .map_err(|_| io::Error::other("the passphrase is not UTF-8")),
        Some((&CTRL_C, _)) => {
            interrupt_job()?;
            Err(ErrorKind::Interrupted.into())
        }
        _ => Err(ErrorKind::UnexpectedEof.into()),
    }
}

fn read_line(terminal: &mut File, prompt: &str) -> io::Result<Zeroizing<Vec<u8>>> {
    terminal.write_all(prompt.as_bytes())?;

    let mut line = Zeroizing::new(vec![0; MAXIMUM_LINE]);
    let length = terminal.read(&mut line)?;
    line.truncate(length);
    Ok(line)
}

/// Sends the signal that the terminal would have sent. Another thread may run the handler, and
/// waiting for that keeps the next prompt from starting.
fn interrupt_job() -> io::Result<()> {
    kill_current_process_group(Signal::INT)?;

    let deadline = Instant::now() + Duration::from_secs(1);
    while !terminal::is_interrupted() && Instant::now() < deadline {
        thread::sleep(Duration::from_millis(5));
    }
    Ok(())
}
