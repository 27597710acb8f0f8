// Package redistest is a client of the Redis protocol for tests. It shows each reply as one line of text, and repeats nothing.
package redistest

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

const patience = time.Minute

// Client is one connection. Its methods fail the test if the connection fails.
type Client struct {
	net.Conn
	t  testing.TB
	in *bufio.Reader
}

// Dial connects until the end of the test.
func Dial(t testing.TB, address string) *Client {
	t.Helper()
	conn, err := testnet.Dial(t.Context(), "tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return &Client{conn, t, bufio.NewReader(conn)}
}

// Send writes commands at once. Semicolons separate the commands, and spaces their words.
func (c *Client) Send(commands string) (count int) {
	c.t.Helper()
	var out []byte
	for command := range strings.SplitSeq(commands, ";") {
		words := strings.Fields(command)
		out = fmt.Appendf(out, "*%d\r\n", len(words))
		for _, word := range words {
			out = fmt.Appendf(out, "$%d\r\n%s\r\n", len(word), word)
		}
		count++
	}
	if _, err := c.Write(out); err != nil {
		c.t.Fatal(err)
	}
	return count
}

// Receive returns the next reply: a text or number as it is, nil, [a b] for any aggregate, -CODE MESSAGE for an error, or EOF.
func (c *Client) Receive() string {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	deadline, _ := ctx.Deadline()
	_ = c.SetReadDeadline(deadline) // the read reports a closed connection
	line, err := c.in.ReadString('\n')
	if ctx.Err() != nil {
		return "timeout"
	}
	if err != nil {
		return "EOF"
	}
	kind, text := line[0], strings.TrimSuffix(line[1:], "\r\n")
	n, _ := strconv.Atoi(text)
	switch {
	case kind == '-':
		return "-" + text
	case kind == '_', n < 0 && (kind == '$' || kind == '*'):
		return "nil"
	case kind == '$', kind == '=':
		blob := make([]byte, n+2)
		if _, err := io.ReadFull(c.in, blob); err != nil {
			return "EOF"
		}
		return string(blob[:n])
	case kind == '%':
		n *= 2
		fallthrough
	case kind == '*', kind == '~', kind == '>':
		items := make([]string, n)
		for i := range items {
			items[i] = c.Receive()
		}
		return "[" + strings.Join(items, " ") + "]"
	}
	return text
}

// Do sends commands, and returns their replies with semicolons between them.
func (c *Client) Do(commands string) string {
	c.t.Helper()
	replies := make([]string, c.Send(commands))
	for i := range replies {
		replies[i] = strings.ReplaceAll(c.Receive(), ";", ",")
	}
	return strings.Join(replies, "; ")
}

// Expect fails the test unless commands have the wanted replies. Of an error, want needs only the beginning.
func (c *Client) Expect(commands, want string) {
	c.t.Helper()
	got := c.Do(commands)
	replies, wanted := strings.Split(got, "; "), strings.Split(want, "; ")
	for i, reply := range replies {
		if len(wanted) != len(replies) || reply != wanted[i] && !(strings.HasPrefix(wanted[i], "-") && strings.HasPrefix(reply, wanted[i])) {
			c.t.Fatalf("%.300s:\n got %.1000s\nwant %.300s", commands, got, want)
		}
	}
}

// Await repeats commands until they have exactly the wanted replies.
func (c *Client) Await(commands, want string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	for got := c.Do(commands); got != want; got = c.Do(commands) {
		if env.Sleep(ctx, env.RealClock(), 10*time.Millisecond) != nil {
			c.t.Fatalf("%s:\n got %s\nwant %s", commands, got, want)
		}
	}
}

// Block sends a blocking command, and returns when it waits. The server holds back the reply to a PING before it until then.
func (c *Client) Block(command string) {
	c.t.Helper()
	c.Send("PING;" + command)
	if got := c.Receive(); got != "PONG" {
		c.t.Fatalf("%s: got %s", command, got)
	}
}
