package resp

import (
	"bytes"
	"fmt"
	"io"
	"reflect"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/selvedge-db/selvedge/redis"
)

func readAll(source io.Reader, maxBytes int) (commands [][]string, err error) {
	for r := NewReader(source, maxBytes); err == nil; {
		var args []string
		if args, _, err = r.Next(); args != nil {
			commands = append(commands, args)
		} else if err == nil {
			err = r.Fill()
		}
	}
	return commands, err
}

var inputs = map[string]string{
	"*2\r\n$3\r\nGET\r\n$0\r\n\r\n*0\r\n*-1\r\n\r\nPING\n": `[["GET" ""] ["PING"]] EOF`,
	"*1\r\n$4\r\na\r\nb\r\n*1\r\n$1":                       `[["a\r\nb"]] EOF`,
	`set  "a b\x41\n\"" 'c\'\n' x"y"` + "\r\n":             `[["set" "a bA\n\"" "c'\\n" "xy"]] EOF`,
	"get \"a\r\n":                       `[] Protocol error: unbalanced quotes in request`,
	"get \"a\"b\r\n":                    `[] Protocol error: unbalanced quotes in request`,
	"*x\r\n":                            `[] Protocol error: invalid multibulk length`,
	"*9999999\r\n":                      `[] Protocol error: invalid multibulk length`,
	"*1\r\n:1\r\n":                      `[] Protocol error: expected '$', got ':'`,
	"*1\r\n$-1\r\n":                     `[] Protocol error: invalid bulk length`,
	"*1\r\n$1\r\nab\r\n":                `[] Protocol error: a bulk string is longer than announced`,
	"*1\r\n$101\r\n":                    `[] Protocol error: the command is too large`,
	strings.Repeat("a", 100) + "\n":     `[] Protocol error: the command is too large`,
	"*1\r\n$" + strings.Repeat("1", 30): `[] Protocol error: invalid bulk length`,
}

func TestCommands(t *testing.T) {
	t.Parallel()
	for input, want := range inputs {
		commands, err := readAll(strings.NewReader(input), 100)
		if got := fmt.Sprintf("%q %v", commands, err); got != want {
			t.Errorf("%q: got %s, want %s", input, got, want)
		}
	}
}

func TestLargeCommandsAmongSmallOnes(t *testing.T) {
	t.Parallel()
	want := [][]string{{"a"}, {"set", strings.Repeat("v", 5*bufferBytes)}, strings.Split(strings.Repeat("k", 20_000), ""), {"b"}}
	var input []byte
	for _, args := range want {
		input = AppendCommand(input, args...)
	}
	if got, err := readAll(iotest.HalfReader(bytes.NewReader(input)), 1<<20); err != io.EOF || !reflect.DeepEqual(got, want) {
		t.Errorf("got %d commands and %v", len(got), err)
	}
}

func TestLimitIsLoweredWithinACommand(t *testing.T) {
	t.Parallel()
	r := NewReader(strings.NewReader("*2\r\n$9\r\n123456789\r\n"), 100)
	_ = r.Fill()
	if args, _, err := r.Next(); args != nil || err != nil {
		t.Fatal(args, err)
	}
	r.MaxBytes = 10
	if _, _, err := r.Next(); err != errTooLarge {
		t.Errorf("got %v", err)
	}
}

func FuzzReader(f *testing.F) {
	for input := range inputs {
		f.Add([]byte(input))
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		whole, err := readAll(bytes.NewReader(input), 100)
		bytewise, bytewiseErr := readAll(iotest.OneByteReader(bytes.NewReader(input)), 100)
		if !reflect.DeepEqual(whole, bytewise) || err != bytewiseErr {
			t.Fatalf("at once: %q, %v; byte by byte: %q, %v", whole, err, bytewise, bytewiseErr)
		}
		var encoded []byte
		for _, args := range whole {
			encoded = AppendCommand(encoded, args...)
		}
		if again, err := readAll(bytes.NewReader(encoded), 1000); err != io.EOF || !reflect.DeepEqual(again, whole) {
			t.Fatalf("%q is read back as %q, %v", whole, again, err)
		}
	})
}

func TestReplies(t *testing.T) {
	t.Parallel()
	pair := []redis.Reply{redis.Bulk("a"), {Kind: redis.KindDouble, Text: "1.5"}}
	for _, c := range []struct {
		reply        redis.Reply
		want2, want3 string
	}{
		{redis.Reply{}, "$-1|", "_|"},
		{redis.Reply{Kind: redis.KindNullArray}, "*-1|", "_|"},
		{redis.Error("ERR a\r\n+OK"), "-ERR a  +OK|", "-ERR a  +OK|"},
		{redis.Array(redis.OK(), redis.Integer(-1)), "*2|+OK|:-1|", "*2|+OK|:-1|"},
		{redis.Reply{Kind: redis.KindBoolean, Int: 1}, ":1|", "#t|"},
		{redis.Reply{Kind: redis.KindVerbatim, Text: "a"}, "$1|a|", "=5|txt:a|"},
		{redis.Reply{Kind: redis.KindSet}, "*0|", "~0|"},
		{redis.Reply{Kind: redis.KindPush}, "*0|", ">0|"},
		{redis.Reply{Kind: redis.KindMap, Items: pair}, "*2|$1|a|$3|1.5|", "%1|$1|a|,1.5|"},
		{redis.Reply{Kind: redis.KindPairs, Items: pair}, "*2|$1|a|$3|1.5|", "*1|*2|$1|a|,1.5|"},
	} {
		for version, want := range map[Version]string{2: c.want2, 3: c.want3} {
			if got := strings.ReplaceAll(string(version.Append(nil, c.reply)), "\r\n", "|"); got != want {
				t.Errorf("RESP%d: got %s, want %s", version, got, want)
			}
		}
	}
}
