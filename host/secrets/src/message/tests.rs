use std::io;

use super::{Explain, Message, message};

fn nested() -> Message {
    let first = message!("a", help = "x");
    let second = message!("b: ", then = message!("c\n  {}", "d", help = "{}", "y"));
    message!("failed", causes = [&first, &second], cause = first)
}

#[test]
fn each_piece_of_advice_appears_once_after_the_causes() {
    let text = "failed\n  a\n  b: c\n  d\n  a\nhelp: x\nhelp: y";
    assert_eq!(nested().to_string(), text);
    assert_eq!(nested().one_line(), "failed: a: b: c: d: a; x; y");
}

#[test]
fn general_advice_applies_only_to_a_message_without_any() {
    assert_eq!(nested().or_help(Some("z")).advice(), ["x", "y"]);
    assert_eq!(nested().without_help().or_help(Some("z")).advice(), ["z"]);
}

#[test]
fn the_causes_of_a_nested_message_stay_below_it() {
    let message = message!("a", cause = message!("b", cause = "c").nested());
    assert_eq!(message.to_string(), "a\n  b\n    c");
}

#[test]
fn only_advice_is_replaced() {
    let message = nested().map_advice(str::to_uppercase);
    assert_eq!(message.one_line(), "failed: a: b: c: d: a; X; Y");
}

#[test]
fn one_failure_in_two_places_is_equal_without_them() {
    let failure = |place| message!("a: ", then = message!("b", help = "x").at(place));
    assert_eq!(failure(" in é").summary(), "a: b in é");
    assert_eq!(
        failure(" in é").without_place(),
        failure("").without_place()
    );
    assert_eq!(
        failure(" in c").then("!").without_place().summary(),
        "a: b in c!"
    );
}

#[test]
fn an_io_error_keeps_the_advice_of_its_message() {
    assert_eq!(io::Error::other(nested()).explain(), nested());
}

#[test]
fn parsing_recovers_a_message() {
    assert_eq!(Message::parse(&nested().to_string()), nested());
    let mixed = Message::parse("a\nhelp: x\n  b\nhelp: x");
    assert_eq!(mixed, message!("a", cause = "b", help = "x"));
}

#[test]
fn a_summary_or_cause_cannot_pose_as_advice() {
    for text in ["help: x", "a\n  help: x"] {
        let message = Message::parse(text);
        assert!(message.advice().is_empty());
        assert_eq!(message.to_string(), text);
    }
}
