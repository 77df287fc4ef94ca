// Prints what a program can learn about its machine, and fails. It uses no library, so its bundle holds only our code.
// `pack-probe.sh` builds it.

#include <cpuid.h>
#include <elf.h>
#include <fcntl.h>
#include <linux/mman.h>
#include <sys/syscall.h>

static long file;

static long call(long number, long first, long second, long third, long fourth) {
    register long r10 __asm__("r10") = fourth;
    __asm__ volatile("xor %%r8d, %%r8d; xor %%r9d, %%r9d; syscall"
                     : "+a"(number)
                     : "D"(first), "S"(second), "d"(third), "r"(r10)
                     : "rcx", "r8", "r9", "r11", "memory");
    return number;
}

static void print(const char *text) {
    long len = 0;
    while (text[len]) len++;
    call(SYS_write, 1, (long)text, len, 0);
}

static void show(unsigned long value) {
    // The results of calls are part of the digest.
    call(SYS_lseek, file, value & 0xffffffff, SEEK_SET, 0);
    call(SYS_lseek, file, value >> 32, SEEK_SET, 0);
    char digits[18] = {0};
    int first = 17;
    do {
        digits[--first] = "0123456789abcdef"[value % 16];
        value /= 16;
    } while (value);
    digits[--first] = ' ';
    print(digits + first);
}

static void show_leaf(unsigned leaf, unsigned subleaf) {
    unsigned registers[4] = {0};
    __cpuid_count(leaf, subleaf, registers[0], registers[1], registers[2], registers[3]);
    print("\ncpuid");
    show(leaf);
    show(subleaf);
    for (int index = 0; index < 4; index++) show(registers[index]);
}

static long map(long len) { return call(SYS_mmap, 0, len, PROT_READ, MAP_PRIVATE | MAP_ANONYMOUS); }

void probe(const unsigned long *stack) {
    file = call(SYS_open, (long)"/tmp/probe-file", O_CREAT | O_RDWR, 0600, 0);
    print("addresses");
    show(map(4096));
    show(map(4 << 20));
    show(call(SYS_mremap, map(4096), 4096, 2 << 20, MREMAP_MAYMOVE));
    show(call(SYS_brk, 0, 0, 0, 0));
    show((unsigned long)stack);

    // This constant has the bytes of CPUID.
    print("\nconstant");
    show(0xa20fa20f);

    const unsigned long *word = stack + *stack + 2;
    while (*word) word++;
    for (word++; *word != AT_NULL; word += 2) {
        print("\nauxiliary");
        show(word[0]);
        show(word[1]);
    }
    for (unsigned leaf = 0; leaf <= 0xe; leaf++) {
        show_leaf(leaf, 0);
        show_leaf(leaf, 1);
        show_leaf(0x80000000 + leaf, 0);
    }
    print("\n");
    // An exit during the start-up would be no finding.
    call(SYS_poll, 0, 0, 1000, 0);
    call(SYS_exit_group, 1, 0, 0, 0);
}

__asm__(".globl _start; _start: mov %rsp, %rdi; call probe");
