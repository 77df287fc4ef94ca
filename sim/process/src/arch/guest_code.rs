//! Assembles the code of ours that guests run.

/// Defines a static with the bytes of some assembly. To us that code is data: only guests run it.
///
/// The lines may use the symbol, which marks their start, and the named constants. Zeros pad the code to its size. The
/// assembler refuses longer code.
macro_rules! guest_code {
    (
        static $name:ident: [u8; $len:expr] = $symbol:literal;
        $($line:literal,)*
        $($operand:ident = const $value:expr,)*
    ) => {
        std::arch::global_asm!(
            concat!(".pushsection .rodata.", $symbol, ", \"a\""),
            ".balign 4",
            concat!(".globl ", $symbol),
            concat!(".hidden ", $symbol),
            concat!($symbol, ":"),
            $($line,)*
            concat!(".org ", $symbol, " + {len}"),
            ".popsection",
            len = const $len,
            $($operand = const $value,)*
        );

        // SAFETY: the assembly above defines this symbol in read-only memory, and its last `.org` pads it to this size.
        unsafe extern "C" {
            #[link_name = $symbol]
            pub(crate) safe static $name: [u8; $len];
        }
    };
}

pub(super) use guest_code;
