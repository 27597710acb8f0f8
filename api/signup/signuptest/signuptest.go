// Package signuptest is a mail server for tests.
package signuptest

import (
	"bufio"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// StartServer starts a mail server on loopback that passes each mail it receives to the channel.
func StartServer(t testing.TB) (address string, mails <-chan string) {
	t.Helper()
	l, err := testnet.Env(t, "mail").Net.Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	out := make(chan string, 100)
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go serve(conn, out)
		}
	}()
	return l.Addr().String(), out
}

// serve speaks as much SMTP as a client without TLS needs.
func serve(conn net.Conn, out chan<- string) {
	defer func() { _ = conn.Close() }()
	in := bufio.NewScanner(conn)
	reply := func(text string) { fmt.Fprintf(conn, "%s\r\n", text) }
	reply("220 post")
	mail, inData := "", false
	for in.Scan() {
		line := in.Text()
		switch {
		case inData && line == ".":
			inData = false
			out <- mail
			mail = ""
			reply("250 taken")
		case inData:
			mail += line + "\n"
		case strings.HasPrefix(line, "DATA"):
			inData = true
			reply("354 go on")
		case strings.HasPrefix(line, "QUIT"):
			reply("221 bye")
			return
		default:
			mail += line + "\n"
			reply("250 fine")
		}
	}
}
