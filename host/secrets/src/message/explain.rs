//! The one way to get the causes and advice of an error.

use std::io;

use super::Message;

/// An error or warning that may have advice. Its `Display` prints the same message.
pub trait Explain {
    /// The summary, causes and advice, including those of the errors that this one wraps.
    fn explain(&self) -> Message;
}

impl Explain for Message {
    fn explain(&self) -> Message {
        self.clone()
    }
}

/// Text has no advice.
impl Explain for str {
    fn explain(&self) -> Message {
        Message::new(self)
    }
}

impl Explain for String {
    fn explain(&self) -> Message {
        Message::new(self)
    }
}

/// An I/O error has advice if it was created from a [`Message`].
impl Explain for io::Error {
    fn explain(&self) -> Message {
        let message = self.get_ref().and_then(|inner| inner.downcast_ref());
        message.cloned().unwrap_or_else(|| Message::new(self))
    }
}

impl<T: Explain + ?Sized> Explain for &T {
    fn explain(&self) -> Message {
        T::explain(self)
    }
}

impl<T: Explain + ?Sized> Explain for &mut T {
    fn explain(&self) -> Message {
        T::explain(self)
    }
}

impl<T: Explain + ?Sized> Explain for Box<T> {
    fn explain(&self) -> Message {
        T::explain(self)
    }
}
