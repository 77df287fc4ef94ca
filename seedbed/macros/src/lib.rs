//! The `#[seedbed::test]` attribute.

use proc_macro::{Delimiter, Group, Ident, Punct, Spacing, Span, TokenStream, TokenTree};

/// Turns a function that sets up a testbed into a test.
///
/// `#[seedbed::test(nodes = 3, seeds = 0..200)]` calls the methods `nodes` and `seeds` of `seedbed::Trial` with these
/// values, and then `run` with the function. A function without parameters may return a protocol, which is passed to
/// `run_protocol`. One without a result is passed to `run_scenario`.
///
/// It also calls `seedbed::intercept_std!` for the test binary.
#[proc_macro_attribute]
pub fn test(settings: TokenStream, function: TokenStream) -> TokenStream {
    let mut signature = function.clone().into_iter().skip_while(|token| token.to_string() != "fn").skip(1);
    let (Some(TokenTree::Ident(name)), Some(TokenTree::Group(parameters))) =
        (signature.next(), signature.next())
    else {
        return error(Span::call_site(), "`#[seedbed::test]` must be placed on a function");
    };
    let has_result = !matches!(signature.next(), Some(TokenTree::Group(_)));
    let calls = match calls(settings) {
        Ok(calls) => calls,
        Err(at) => return error(at, "expected `name = value`, as in `nodes = 3, seeds = 0..200`"),
    };
    let test = format!(
        "#[::core::prelude::v1::test] fn {name}() {{
            ::seedbed::Trial::new(::core::concat!(::core::module_path!(), \"::\", ::core::stringify!({name})))"
    );
    let text: TokenStream = format!("{test} }}").parse().expect("the generated code should tokenize");
    let mut head: Vec<TokenTree> = text.into_iter().collect();
    let Some(TokenTree::Group(block)) = head.pop() else {
        unreachable!("the generated function should end with its body")
    };
    // Move the user's attributes, such as `#[ignore]`, to the generated test. Nest the user's function inside that
    // test, so that both can have the same name.
    let is_attribute = |tokens: &[TokenTree]| matches!(tokens, [TokenTree::Punct(hash), TokenTree::Group(_)] if hash.as_char() == '#');
    let function: Vec<TokenTree> = function.into_iter().collect();
    let attributes = 2 * function.chunks(2).take_while(|tokens| is_attribute(tokens)).count();
    let mut body: TokenStream = function[attributes..].iter().cloned().collect();
    body.extend(block.stream());
    body.extend(calls);
    let mut argument = TokenStream::from(TokenTree::Ident(name));
    let run = if !parameters.stream().is_empty() {
        "run"
    } else if has_result {
        argument.extend([in_parentheses(TokenStream::new())]);
        "run_protocol"
    } else {
        "run_scenario"
    };
    body.extend([punct('.'), ident(run, Span::call_site()), in_parentheses(argument)]);
    let mut item: TokenStream = function[..attributes].iter().cloned().collect();
    item.extend(head);
    item.extend([TokenTree::from(Group::new(Delimiter::Brace, body))]);
    // A library's own code is also compiled without `cfg(test)`, and must then keep the C library's functions.
    item.extend(
        "#[cfg(test)] ::seedbed::intercept_std!();"
            .parse::<TokenStream>()
            .expect("the generated code should tokenize"),
    );
    item
}

/// Turns each `name = value` into `.name(value)`, or returns the span of the first syntax error.
fn calls(settings: TokenStream) -> Result<TokenStream, Span> {
    let mut calls = TokenStream::new();
    let mut tokens = settings.into_iter().peekable();
    while let Some(token) = tokens.next() {
        let TokenTree::Ident(name) = token else { return Err(token.span()) };
        match tokens.next() {
            Some(TokenTree::Punct(equals)) if equals.as_char() == '=' => {}
            other => return Err(other.map_or(name.span(), |other| other.span())),
        }
        let mut value = TokenStream::new();
        for token in tokens.by_ref() {
            if matches!(&token, TokenTree::Punct(comma) if comma.as_char() == ',') {
                break;
            }
            value.extend([token]);
        }
        if value.is_empty() {
            return Err(name.span());
        }
        calls.extend([punct('.'), TokenTree::Ident(name), in_parentheses(value)]);
    }
    Ok(calls)
}

fn punct(character: char) -> TokenTree {
    Punct::new(character, Spacing::Alone).into()
}

fn ident(name: &str, at: Span) -> TokenTree {
    Ident::new(name, at).into()
}

fn in_parentheses(tokens: TokenStream) -> TokenTree {
    Group::new(Delimiter::Parenthesis, tokens).into()
}

fn error(at: Span, message: &str) -> TokenStream {
    let text: TokenStream =
        format!("::core::compile_error!({message:?});").parse().expect("the generated code should tokenize");
    let located = text.into_iter().map(|mut token| {
        token.set_span(at);
        token
    });
    located.collect()
}
