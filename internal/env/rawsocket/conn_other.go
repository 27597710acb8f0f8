//go:build !linux || race

package rawsocket

import "net"

// Wrap returns c. Only Linux has stable raw system calls, and the race detector needs the ordinary ones to order a read after its write.
func Wrap(c net.Conn) net.Conn { return c }
