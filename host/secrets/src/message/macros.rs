//! A short form for building a message.

/// Builds a [`Message`](crate::message::Message) from the arguments of `format!`, followed by any
/// number of these, each of which calls the method of that name:
///
/// - `cause = ERROR` and `then = ERROR`, for anything that implements `Explain`
/// - `causes = ITERATOR`
/// - `help = "FORMAT", ARGUMENTS…`
///
/// Pass an error as `cause` or `then`. Inside the format string, its advice would become text.
#[doc(hidden)]
#[macro_export]
macro_rules! __message {
    ($text:literal $($rest:tt)*) => {
        $crate::__message!(@format [$crate::message::Message::new] [$text] $($rest)*)
    };

    // Collects the arguments of a format string, up to the next keyword.
    (@format [$($call:tt)*] [$($format:tt)*] $(, $($keyword:ident = $($rest:tt)*)?)?) => {
        $crate::__message!(
            @next [$($call)*(::std::format!($($format)*))] $($($keyword = $($rest)*)?)?
        )
    };
    (@format $call:tt [$($format:tt)*], $argument:expr $(, $($rest:tt)*)?) => {
        $crate::__message!(@format $call [$($format)*, $argument] $(, $($rest)*)?)
    };

    (@next [$($message:tt)*]) => {
        $($message)*
    };
    (@next [$($message:tt)*] help = $text:literal $($rest:tt)*) => {
        $crate::__message!(@format [$($message)*.help] [$text] $($rest)*)
    };
    (@next [$($message:tt)*] causes = $causes:expr $(, $($rest:tt)*)?) => {
        $crate::__message!(@next [$($message)*.causes($causes)] $($($rest)*)?)
    };
    (@next [$($message:tt)*] $method:ident = $error:expr $(, $($rest:tt)*)?) => {
        $crate::__message!(@next [$($message)*.$method(&$error)] $($($rest)*)?)
    };
}
