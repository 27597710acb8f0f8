// Package wasitest assembles small WebAssembly programs, so that tests need no compiler.
package wasitest

import "encoding/binary"

// The functions that the code of a Program can call, by their numbers.
const (
	FdRead   = iota // (descriptor, iovec list, its length, address for the byte count) -> errno
	FdWrite         // the same signature as FdRead
	ProcExit        // (exit code)
	Ask             // (name, its length, arguments, their length) -> size of the answer
	Answer          // (address for the answer)
)

// Program returns a module with code as its _start, data at an address, and 2 pages of memory.
func Program(code []byte, at int32, data string) []byte {
	return Module("selvedge", "_start", 2, code, at, data)
}

// Module is like Program, with a choice of host module name, export name and page count.
func Module(host, export string, pages uint32, code []byte, at int32, data string) []byte {
	const i32 = 0x7f
	out := []byte("\x00asm\x01\x00\x00\x00")
	section := func(id byte, parts ...[]byte) {
		var all []byte
		for _, p := range parts {
			all = append(all, p...)
		}
		out = append(binary.AppendUvarint(append(out, id), uint64(len(all))), all...)
	}
	// The section ids are 1 types, 2 imports, 3 functions, 5 memory, 7 exports, 10 code and 11 data.
	section(1, []byte{5, 0x60, 4, i32, i32, i32, i32, 1, i32, 0x60, 1, i32, 0, 0x60, 0, 0, 0x60, 4, i32, i32, i32, i32, 1, i32, 0x60, 1, i32, 0})
	imports := []byte{5}
	for _, f := range []struct {
		from, name string
		kind       byte
	}{{"wasi_snapshot_preview1", "fd_read", 0}, {"wasi_snapshot_preview1", "fd_write", 0}, {"wasi_snapshot_preview1", "proc_exit", 1}, {host, "ask", 3}, {host, "answer", 4}} {
		imports = append(append(append(imports, lengthPrefixed(f.from)...), lengthPrefixed(f.name)...), 0, f.kind)
	}
	section(2, imports)
	section(3, []byte{1, 2})
	section(5, []byte{1, 0}, binary.AppendUvarint(nil, uint64(pages)))
	section(7, []byte{2}, lengthPrefixed("memory"), []byte{2, 0}, lengthPrefixed(export), []byte{0, 5})
	body := append(append([]byte{0}, code...), 0x0b) // no locals
	section(10, []byte{1}, binary.AppendUvarint(nil, uint64(len(body))), body)
	section(11, []byte{1, 0}, Number(at), []byte{0x0b}, lengthPrefixed(data))
	return out
}

func lengthPrefixed(s string) []byte { return append(binary.AppendUvarint(nil, uint64(len(s))), s...) }

// Number returns the instruction that pushes a constant.
func Number(n int32) []byte {
	out := []byte{0x41}
	for {
		b := byte(n & 0x7f)
		if n >>= 7; n == 0 && b&0x40 == 0 || n == -1 && b&0x40 != 0 {
			return append(out, b)
		}
		out = append(out, b|0x80)
	}
}

// Call returns the instructions that call a function with constant arguments.
func Call(function byte, numbers ...int32) (out []byte) {
	for _, n := range numbers {
		out = append(out, Number(n)...)
	}
	return append(out, 0x10, function)
}

// Drop discards the top of the stack.
var Drop = []byte{0x1a}

// Store writes the value of an expression to an address.
func Store(at int32, value []byte) []byte { return append(append(Number(at), value...), 0x36, 2, 0) }

// Load pushes the number at an address.
func Load(at int32) []byte { return append(Number(at), 0x28, 2, 0) }

// Forever is an infinite loop.
var Forever = []byte{0x03, 0x40, 0x0c, 0, 0x0b}

// Code concatenates instructions.
func Code(parts ...[]byte) (out []byte) {
	for _, p := range parts {
		out = append(out, p...)
	}
	return out
}

// HostCallProgram returns a program that makes one host call and writes the answer as its result.
func HostCallProgram(method, arguments string) []byte {
	const data, size, buffer = 1024, 512, 4096
	at := int32(data + len(method))
	return Program(Code(
		Store(0, Number(buffer)), Store(4, Call(Ask, data, int32(len(method)), at, int32(len(arguments)))), Call(Answer, buffer),
		Call(FdWrite, 1, 0, 1, size), Drop), data, method+arguments)
}

// Echo is a program that returns its event, up to 60 KiB.
func Echo() []byte {
	return Program(Code(Store(0, Number(4096)), Store(4, Number(60<<10)), Call(FdRead, 0, 0, 1, 4), Drop, Call(FdWrite, 1, 0, 1, 8), Drop), 1024, "")
}

// Failing is a program that writes to its standard error and ends with exit code 3.
func Failing(message string) []byte {
	return Program(Code(Store(0, Number(1024)), Store(4, Number(int32(len(message)))), Call(FdWrite, 2, 0, 1, 8), Drop, Call(ProcExit, 3)), 1024, message)
}
