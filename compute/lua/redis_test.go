package lua

import (
	"bufio"
	"context"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testprogram"
	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/redis/resp"
)

// prelude starts each compared script. A collection in Redis can change the order of a table from which keys were removed.
const prelude = `pcall(function() collectgarbage('stop') end) ` +
	`local function show(...) local out = {} for i = 1, select('#', ...) do local v = select(i, ...) ` +
	`if type(v) == 'table' then local s = '{' for k, e in pairs(v) do s = s .. show(k) .. '=' .. show(e) .. ' ' end v = s .. '}' end ` +
	`out[i] = tostring(v) end return table.concat(out, ', ') end `

// comparison runs scripts here and in a redis-server.
type comparison struct {
	ours    *Scripts
	theirs  net.Conn
	replies *bufio.Reader
}

// inProcess returns Scripts without child processes, which are slow to start, and with time enough for a busy machine.
func inProcess() *Scripts {
	s := New(nil, env.Real(), slog.New(slog.DiscardHandler))
	s.engine.(*engine).limits.Time = time.Minute
	return s
}

func newComparison(t *testing.T) comparison {
	folder := t.TempDir()
	server := exec.CommandContext(t.Context(), testprogram.Path(t, "redis-server"), "--port", "0", "--unixsocket", "socket", "--save", "", "--dir", folder)
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() }) // the end of the test has killed it
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for {
		conn, err := net.Dial("unix", filepath.Join(folder, "socket"))
		if err == nil {
			t.Cleanup(func() { _ = conn.Close() })
			return comparison{inProcess(), conn, bufio.NewReader(conn)}
		}
		if env.Sleep(ctx, env.Real().Clock, 10*time.Millisecond) != nil {
			t.Fatal(err)
		}
	}
}

// compare requires the same bytes from both, and returns them.
func (c comparison) compare(t *testing.T, name any, source string) string {
	t.Helper()
	const end = "$7\r\nthe end\r\n"
	source = prelude + source
	if _, err := c.theirs.Write(resp.AppendCommand(resp.AppendCommand(nil, "EVAL", source, "0"), "ECHO", "the end")); err != nil {
		t.Fatal(err)
	}
	var received strings.Builder
	for !strings.HasSuffix(received.String(), end) {
		line, err := c.replies.ReadString('\n')
		if err != nil {
			t.Fatal(err)
		}
		received.WriteString(line)
	}
	reply, err := c.ours.Eval(t.Context(), "kim/db", []string{"eval", source, "0"}, one)
	got, want := string(resp.Version(2).Append(nil, reply)), strings.TrimSuffix(received.String(), end)
	if err != nil {
		t.Errorf("%v: %v", name, err)
	} else if got != want {
		same := 0
		for same < min(len(got), len(want)) && got[same] == want[same] {
			same++
		}
		from := max(same-80, 0)
		t.Errorf("%v: from byte %d\n got %.200q\nwant %.200q", name, from, got[from:], want[from:])
	}
	return want
}

func TestScriptsMatchRedis(t *testing.T) {
	t.Parallel()
	c := newComparison(t)
	for _, file := range []string{"testdata/language.txt", "testdata/libraries.txt"} {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.SplitSeq(string(text), "\n") {
			c.compare(t, line, strings.ReplaceAll(line, "¶", "\n"))
		}
	}
}

func TestProgramsMatchRedis(t *testing.T) {
	t.Parallel()
	c := newComparison(t)
	count, failed := testsize.Of[uint64](60, 3000), uint64(0)
	for seed := range count {
		source := generateProgram(seed)
		if reply := c.compare(t, seed, source); t.Failed() {
			t.Fatal(strings.TrimPrefix(source, programStart))
		} else if reply[0] == '-' {
			failed++
		}
	}
	if failed > count/10 {
		t.Errorf("%d of %d programs gave only an error", failed, count)
	}
}
