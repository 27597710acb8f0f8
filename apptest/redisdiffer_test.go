package apptest

import (
	"bufio"
	"flag"
	"fmt"
	"io"
	"maps"
	"math"
	"net"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testport"
	"github.com/selvedge-db/selvedge/internal/testprogram"
	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/redis"
)

var (
	redisCommands = flag.Int("redis-commands", 12_000, "random commands that TestRedisMatchesRedisServer sends")
	redisSeed     = flag.Uint64("redis-seed", 1, "the seed of their first connection")
)

// TestRedisMatchesRedisServer sends the same random commands to a location and to redis-server, and compares replies and data.
// Each connection has its own seed and database; half of them speak RESP3.
func TestRedisMatchesRedisServer(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	program := testprogram.Path(t, "redis-server")
	const connections = 8
	port := testport.Take(t, 3)
	server := exec.CommandContext(t.Context(), program, "--bind", "127.0.0.1", "--port", strconv.Itoa(port+2), "--save", "", "--hz", "500", "--dir", t.TempDir())
	must(t, server.Start())
	t.Cleanup(func() { _ = server.Wait() })
	start(t, t.TempDir(), nil, "dev", "--locations", "1", "--port", strconv.Itoa(port), "--redis-port", strconv.Itoa(port+1), "--api-key", apiKey).waitReady()

	var running sync.WaitGroup
	runs := make([]*redisComparison, connections)
	for i := range runs {
		c := &redisComparison{t: t, seed: *redisSeed + uint64(i), ours: dialRESP(t, port+1), theirs: dialRESP(t, port+2), counts: map[string][2]int{}}
		c.dice = newRedisDice(c.seed)
		c.ours.do("auth", apiKey)
		for _, conn := range []*respConn{c.ours, c.theirs} {
			conn.do("hello", strconv.Itoa(2+int(c.seed%2)))
			conn.do("select", strconv.Itoa(i))
		}
		runs[i] = c
		running.Go(func() { c.run(*redisCommands / connections) })
	}
	running.Wait()
	for _, command := range redis.Commands() {
		if command.Handler == redis.Data {
			coverCommand(t, runs, command.Name)
		}
	}
	for _, c := range runs {
		running.Go(c.finish)
	}
	running.Wait()
	compareCorners(t, port+1, port+2, strconv.Itoa(connections))
}

// coverCommand requires that enough successes and errors of a command were compared. Some outcomes are rare: DEL fails only without
// arguments, three times in an average run. So a command that chance has left short gets more turns.
func coverCommand(t *testing.T, runs []*redisComparison, name string) {
	least := *redisCommands / 6000
	for turn := 0; !t.Failed(); turn++ {
		var succeeded, failed int
		for _, c := range runs {
			succeeded, failed = succeeded+c.counts[name][0], failed+c.counts[name][1]
		}
		switch c := runs[turn%len(runs)]; {
		case succeeded >= 3*least && failed >= least:
			return
		case turn < 100*least && c.dice.templates[name] != nil:
			c.single(c.dice.commandNamed(name))
		default:
			t.Errorf("%s succeeded %d times and failed %d times: give it a line in redisTemplates, or a better one", name, succeeded, failed)
		}
	}
}

// respValue is a reply as it was sent, read without the gateway's codec.
type respValue struct {
	kind  byte
	text  string
	items []respValue
}

func (v respValue) String() string {
	if v.items != nil {
		return fmt.Sprintf("%c%v", v.kind, v.items)
	}
	return fmt.Sprintf("%c%q", v.kind, v.text)
}

// leaves returns the texts of a reply without its nesting.
func (v respValue) leaves() (texts []string) {
	if v.items == nil && v.kind != '_' && v.kind != 'n' && v.kind != 'N' {
		return []string{v.text}
	}
	for _, item := range v.items {
		texts = append(texts, item.leaves()...)
	}
	return texts
}

type respConn struct {
	net.Conn
	in *bufio.Reader
}

func dialRESP(t *testing.T, port int) *respConn {
	var conn net.Conn
	until(t, "a server of Redis listens", func() string {
		var err error
		if conn, err = net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", port)); err != nil {
			return err.Error()
		}
		return ""
	})
	t.Cleanup(func() { _ = conn.Close() })
	return &respConn{conn, bufio.NewReader(conn)}
}

func (c *respConn) do(args ...string) respValue {
	request := fmt.Appendf(nil, "*%d\r\n", len(args))
	for _, arg := range args {
		request = fmt.Appendf(request, "$%d\r\n%s\r\n", len(arg), arg)
	}
	_ = c.SetDeadline(time.Now().Add(2 * time.Minute))
	_, _ = c.Write(request) // the read fails too
	return c.read()
}

// read gives the kinds n and N to the null string and null array of RESP2, and ! to a broken connection.
func (c *respConn) read() respValue {
	line, err := c.in.ReadString('\n')
	if err != nil {
		return respValue{kind: '!', text: fmt.Sprint(c.RemoteAddr(), err)}
	}
	v := respValue{kind: line[0], text: strings.TrimSuffix(line[1:], "\r\n")}
	switch n, _ := strconv.Atoi(v.text); {
	case line == "$-1\r\n":
		return respValue{kind: 'n'}
	case line == "*-1\r\n":
		return respValue{kind: 'N'}
	case v.kind == '$' || v.kind == '=':
		text := make([]byte, n+2)
		_, _ = io.ReadFull(c.in, text)
		v.text = string(text[:n])
	case v.kind == '*' || v.kind == '~' || v.kind == '%' || v.kind == '>':
		if v.kind == '%' {
			n *= 2
		}
		v.text, v.items = "", make([]respValue, n)
		for i := range v.items {
			v.items[i] = c.read()
		}
	}
	return v
}

// redisComparison is one connection to each server.
type redisComparison struct {
	t            *testing.T
	seed         uint64
	dice         *redisDice
	ours, theirs *respConn
	counts       map[string][2]int // successes and errors by command
	sent         int
	differed     bool
}

func (c *redisComparison) run(commands int) {
	for turn := 1; c.sent < commands && !c.differed; turn++ {
		switch {
		case turn%500 == 0:
			c.compareData()
		case c.dice.IntN(20) == 0:
			c.transaction(c.dice)
		default:
			c.single(c.dice.command())
		}
	}
}

func (c *redisComparison) finish() {
	if !c.differed {
		c.compareData()
		c.single([]string{"flushdb"})
		c.compareData()
	}
}

func (c *redisComparison) differ(args []string, ours, theirs any) {
	if !c.differed {
		c.t.Errorf("seed %d, command %d: %.60q\nlocation:     %.600s\nredis-server: %.600s", c.seed, c.sent, args[:min(len(args), 16)], ours, theirs)
	}
	c.differed = true
}

func (c *redisComparison) count(name string, reply respValue) {
	counts := c.counts[name]
	if reply.kind == '-' {
		counts[1]++
	} else {
		counts[0]++
	}
	c.counts[name] = counts
	c.sent++
}

func (c *redisComparison) both(args ...string) respValue {
	ours, theirs := c.ours.do(args...), c.theirs.do(args...)
	c.compare(args, ours, theirs)
	return theirs
}

func (c *redisComparison) compare(args []string, ours, theirs respValue) {
	if nearInTime(args[0], ours, theirs) || refusesLowestRank(args, ours) {
		return
	}
	if a, b := canonicalReply(args[0], ours).String(), canonicalReply(args[0], theirs).String(); a != b {
		c.differ(args, a, b)
	}
}

// refusesLowestRank reports the refusal of a rank that overflows in Redis 7.0, when that negates it.
func refusesLowestRank(args []string, ours respValue) bool {
	rank := slices.IndexFunc(args, func(arg string) bool { return strings.EqualFold(arg, "rank") }) + 1
	return args[0] == "lpos" && rank > 0 && rank < len(args) && args[rank] == strconv.Itoa(math.MinInt64) &&
		strings.HasPrefix(ours.text, "ERR value is out of range")
}

// nearInTime allows for the two servers having read their clocks at different moments.
func nearInTime(name string, ours, theirs respValue) bool {
	allowed := map[string]int64{"ttl": 120, "expiretime": 120, "time": 120, "pttl": 120_000, "pexpiretime": 120_000}[name]
	if allowed == 0 || ours.kind != theirs.kind || len(ours.items) != len(theirs.items) {
		return false
	}
	a, _ := strconv.ParseInt(ours.leaves()[0], 10, 64)
	b, _ := strconv.ParseInt(theirs.leaves()[0], 10, 64)
	return a > 0 && b > 0 && max(a-b, b-a) <= allowed
}

// canonicalReply removes what may differ: open orders, the sign of a zero score, and the words of two errors.
func canonicalReply(name string, v respValue) respValue {
	if v.text == "-0" && strings.Contains(name[:2], "z") {
		v.text = "0"
	}
	if v.kind == '-' && strings.Contains(v.text, "exceeds maximum allowed size") {
		v.text, _, _ = strings.Cut(v.text, " (")
	}
	if strings.HasPrefix(name, "sort") {
		v.text, _, _ = strings.Cut(v.text, "\x00") // ALPHA in Redis compares no further
	}
	if v.text == "ERR timeout is out of range" {
		v.text = "ERR timeout is negative" // it overflows in Redis
	}
	for i, item := range v.items {
		v.items[i] = canonicalReply(name, item)
	}
	if name == "xinfo" || name == "xpending" {
		blurStreamFigures(v.items)
	}
	width := map[string]int{"hgetall": 2, "hkeys": 1, "hvals": 1, "keys": 1, "smembers": 1, "sdiff": 1, "sinter": 1, "sunion": 1}[name]
	if width > 0 && len(v.items) > 0 {
		groups := slices.Collect(slices.Chunk(v.items, width))
		slices.SortFunc(groups, func(a, b []respValue) int { return strings.Compare(a[0].text, b[0].text) })
		v.items = slices.Concat(groups...)
	}
	return v
}

// blurStreamFigures keeps only the magnitude of times, and nothing of the figures of Redis's memory.
func blurStreamFigures(items []respValue) {
	for i := range items {
		name := items[max(i-1, 0)].text
		isDelivery := i == len(items)-2 && i <= 2 && strings.Contains(items[0].text, "-") && items[i+1].kind == ':'
		switch item := &items[i]; {
		case item.kind != ':':
		case strings.HasPrefix(name, "radix-tree"):
			item.text = ""
		case isDelivery || name == "idle" || name == "seen-time":
			item.text = strings.Repeat("9", max(len(item.text), 7))
		}
	}
}

func isApproximateTrim(args []string) bool { return slices.Contains(args, "~") }

// trimApproximately lets each server choose how many entries stay, and then trims both streams to the shorter length.
func (c *redisComparison) trimApproximately(args []string) respValue {
	ours, theirs := c.ours.do(args...), c.theirs.do(args...)
	if ours.kind != ':' || theirs.kind != ':' {
		c.compare(args, ours, theirs)
	}
	a, _ := strconv.Atoi(c.ours.do("xlen", args[1]).text)
	b, _ := strconv.Atoi(c.theirs.do("xlen", args[1]).text)
	for _, conn := range []*respConn{c.ours, c.theirs} {
		conn.do("xtrim", args[1], "maxlen", strconv.Itoa(min(a, b)))
	}
	return theirs
}

func isRandomCommand(name string) bool { return strings.Contains(name, "rand") || name == "spop" }

func isRangeOfNames(args []string) bool {
	return strings.Contains(args[0], "lex") || slices.ContainsFunc(args, func(arg string) bool { return strings.EqualFold(arg, "bylex") })
}

func (c *redisComparison) single(args []string) {
	name := args[0]
	if command, _ := redis.Check(args); command != nil && command.Blocking && command.Group != "stream" {
		timeout := &args[len(args)-1]
		if strings.HasSuffix(name, "mpop") {
			timeout = &args[1]
		}
		if *timeout != "-1" && *timeout != "x" {
			*timeout = "0.001"
		}
	}
	if isRangeOfNames(args) && len(args) > 1 && !c.hasEqualScores(args[1]) {
		c.both("del", args[1]) // Redis defines no result
	}
	switch {
	case isRandomCommand(name):
		c.count(name, c.random(args))
	case strings.HasSuffix(name, "scan"):
		c.count(name, c.scan(args))
	case strings.HasPrefix(name, "sort"):
		c.count(name, c.sort(args))
	case isApproximateTrim(args):
		c.count(name, c.trimApproximately(args))
	default:
		c.count(name, c.both(args...))
		c.reclaim(args)
	}
}

// clearErrno returns commands that change no data, and must directly precede a SORT. In Redis 7.0 that takes an errno that a command of
// any connection has left for its own failure to read a number. So does the first SORT of a sorted set, which parses scores such as 5e-324.
func clearErrno(sort []string) [][]string {
	return [][]string{{"sort_ro", sort[min(1, len(sort)-1)], "by", "nothing", "limit", "0", "0"}, {"zadd", "errno", "xx", "1.5", "m"}}
}

func (c *redisComparison) sort(args []string) respValue {
	c.theirs.do("multi")
	for _, command := range clearErrno(args) {
		c.theirs.do(command...)
	}
	theirs := c.theirs.do(args...)
	if replies := c.theirs.do("exec").items; len(replies) > 0 { // otherwise SORT was not queued
		theirs = replies[len(replies)-1]
	}
	c.compare(args, c.ours.do(args...), theirs)
	return theirs
}

// reclaim makes Redis drop a key that SET has given a past expiry. Until then its DBSIZE counts it.
func (c *redisComparison) reclaim(args []string) {
	if args[0] == "set" && len(args) > 1 {
		c.theirs.do("exists", args[1])
	}
}

func (c *redisComparison) hasEqualScores(key string) bool {
	first, last := c.theirs.do("zrange", key, "0", "0", "withscores").leaves(), c.theirs.do("zrange", key, "-1", "-1", "withscores").leaves()
	return len(first) < 2 || first[1] == last[1]
}

func (c *redisComparison) transaction(dice *redisDice) {
	c.both("multi")
	var queued [][]string
	for range dice.IntN(8) {
		args := dice.command()
		countsDeadKeys := args[0] == "dbsize" && slices.ContainsFunc(queued, func(earlier []string) bool { return earlier[0] == "set" })
		if isRandomCommand(args[0]) || isRangeOfNames(args) || strings.HasSuffix(args[0], "scan") || isApproximateTrim(args) || countsDeadKeys {
			continue
		}
		if strings.HasPrefix(args[0], "sort") {
			for _, command := range clearErrno(args) {
				c.both(command...)
				queued = append(queued, command)
			}
		}
		if reply := c.both(args...); reply.kind == '-' {
			c.count(args[0], reply)
		} else {
			queued = append(queued, args)
		}
	}
	if dice.IntN(20) == 0 {
		c.both("discard")
		return
	}
	ours, theirs := c.ours.do("exec"), c.theirs.do("exec")
	if len(ours.items) != len(theirs.items) || len(theirs.items) == 0 {
		c.compare(append([]string{"exec"}, slices.Concat(queued...)...), ours, theirs)
		return
	}
	for i, args := range queued {
		c.compare(append(args, "(in a transaction)"), ours.items[i], theirs.items[i])
		c.count(args[0], theirs.items[i])
		c.reclaim(args)
	}
}

// shape returns a reply without its texts.
func (v respValue) shape() string {
	if v.kind == '-' || v.kind == '!' {
		return v.String()
	}
	shape := []byte{v.kind, '['}
	for _, item := range v.items {
		shape = append(shape, item.shape()...)
	}
	return string(shape) + "]"
}

// random checks that the location chose as many members as Redis, and only such as Redis has. After SPOP, Redis follows its choice.
func (c *redisComparison) random(args []string) respValue {
	name, ours, theirs := args[0], c.ours.do(args...), c.theirs.do(args...)
	if ours.shape() != theirs.shape() {
		c.differ(args, ours, theirs)
	}
	chosen := ours.leaves()
	if c.differed || theirs.kind == '-' || len(chosen) == 0 {
		return theirs
	}
	if name == "randomkey" {
		c.compare(args, respValue{kind: ':', text: "1"}, c.theirs.do("exists", chosen[0]))
		return theirs
	}
	if name == "spop" {
		c.theirs.do(append([]string{"sadd", args[1]}, theirs.leaves()...)...)
		c.compare(args, respValue{kind: ':', text: strconv.Itoa(len(chosen))}, c.theirs.do(append([]string{"srem", args[1]}, chosen...)...))
		return theirs
	}
	width, seen := max(1, len(args)-2), map[string]bool{}
	lookUp := map[string]string{"srandmember": "sismember", "hrandfield": "hget", "zrandmember": "zscore"}[name]
	for member := range slices.Chunk(chosen, width) {
		if seen[member[0]] && !strings.HasPrefix(args[2], "-") {
			c.differ(args, ours, "different members")
		} else if !seen[member[0]] || width == 2 {
			stored := canonicalReply(name, c.theirs.do(lookUp, args[1], member[0]))
			if stored.leaves() == nil || stored.kind == ':' && stored.text == "0" || width == 2 && stored.text != member[1] {
				c.differ(args, member, stored)
			}
		}
		seen[member[0]] = true
	}
	return theirs
}

// scan compares whole iterations, because cursors and pages are each server's own.
func (c *redisComparison) scan(args []string) (reply respValue) {
	at, width := min(2, len(args)), 2
	if args[0] == "scan" {
		at = 1
	}
	if args[0] == "scan" || args[0] == "sscan" {
		width = 1
	}
	if at < len(args) && args[at] != "x" && args[at] != "1.5" {
		args[at] = "0"
	}
	var results [2]string
	for i, conn := range []*respConn{c.ours, c.theirs} {
		found, next := map[string]string{}, slices.Clone(args)
		for reply = conn.do(next...); len(reply.items) == 2; reply = conn.do(next...) {
			for member := range slices.Chunk(canonicalReply(args[0], reply.items[1]).items, width) {
				// Redis spells a large score in two ways, by the size of the key.
				if score, err := strconv.ParseFloat(member[width-1].text, 64); args[0] == "zscan" && err == nil && math.Abs(score) >= 1e17 {
					member[1].text = fmt.Sprint(score)
				}
				found[member[0].text] = fmt.Sprint(member)
			}
			if next[at] = reply.items[0].text; next[at] == "0" {
				break
			}
		}
		results[i] = fmt.Sprint(reply.kind, reply.text, slices.Sorted(maps.Values(found)))
	}
	if results[0] != results[1] {
		c.differ(args, results[0], results[1])
	}
	return reply
}

func (c *redisComparison) compareData() {
	c.both("dbsize")
	for _, key := range c.both("keys", "*").leaves() {
		c.both("pexpiretime", key)
		switch c.both("type", key).text {
		case "string":
			c.both("get", key)
		case "hash":
			c.both("hgetall", key)
		case "list":
			c.both("lrange", key, "0", "-1")
		case "set":
			c.both("smembers", key)
		case "zset":
			c.both("zrange", key, "0", "-1", "withscores")
		case "stream":
			c.both("xinfo", "stream", key, "full", "count", "0")
		}
	}
}
