//! A hook for test harnesses, which run components with made-up secrets.

/// Watches how a component uses its grants.
pub trait Observer: Send + Sync {
    /// Called with the plaintext of each secret that the component gets from `reveal` or passes to
    /// `conceal-key` or `conceal-text`. Runs on the thread that called the component.
    fn secret(&self, secret: &[u8]);

    /// An HTTP request of the component got a response. May run on any thread.
    fn response(&self, status: u16);
}
