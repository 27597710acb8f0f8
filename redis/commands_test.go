package redis

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/value"
)

// The replies themselves are compared with redis-server's in apptest. These tests check what that comparison cannot see.

func filled() *memory {
	m := newMemory()
	for _, line := range []string{"set n 5", "hset h a 1 b x", "rpush l a b a", "sadd s a b", "zadd z 1 a 2 b", "xadd x 1 a b", "xgroup create x g 0"} {
		m.do(line)
	}
	return m
}

func TestIncrementsMergeAsIncrements(t *testing.T) {
	t.Parallel()
	for _, line := range []string{"incr n", "decr new", "incrby n 0", "decrby n 2", "incrbyfloat n 0.5", "hincrby h a 1", "hincrbyfloat h c 1", "zincrby z 1 a", "zadd z incr 1 c"} {
		m := filled()
		m.puts = 0
		if m.do(line); m.increments != 1 || m.puts != 0 {
			t.Errorf("%s: %d increments and %d puts, want one increment", line, m.increments, m.puts)
		}
	}
	for _, line := range []string{"set n 5", "sadd s a", "hset h a 1", "zadd z 1 a", "zincrby z inf a"} {
		m := filled()
		m.puts = 0
		if m.do(line); m.increments != 0 || m.puts != 1 {
			t.Errorf("%s: %d increments and %d puts, want one put, also of an unchanged value", line, m.increments, m.puts)
		}
	}
}

func TestCommandsReadFewMembersOfLargeKeys(t *testing.T) {
	t.Parallel()
	m := newMemory()
	for key, kind := range map[string]rediskey.Type{"l": rediskey.List, "s": rediskey.Set, "h": rediskey.Hash, "z": rediskey.SortedSet, "names": rediskey.SortedSet} {
		k := m.writable(key, kind)
		for i := range 2000 {
			k.entries = append(k.entries, entry{fmt.Sprintf("m%04d", i), fmt.Sprint(i)})
			if key == "names" {
				k.entries[i].value = "0"
			}
		}
	}
	m.do("sadd few m0007")
	for _, line := range []string{
		"lpop l", "rpop l 2", "lindex l 900", "lset l 900 x", "lrange l 900 902", "ltrim l 1 -2", "lmove l l left right", "lpos l 5", "lrem l 1 6",
		"srandmember s 3", "srandmember s -3", "spop s 2", "hrandfield h", "sinter s few", "sdiff few s", "sintercard 2 s s limit 2",
		"zrank z m1500", "zrevrank z m1500", "zcount z 5 (1900", "zrange z 5 +inf byscore limit 1500 2", "zrevrangebyscore z +inf 0 limit 1500 2",
		"zrangebylex names [m0100 + limit 1500 2", "zlexcount names [m0100 (m1900", "zpopmax z", "zremrangebyscore z 900 902", "zinter 2 z few",
	} {
		m.reads = 0
		if r := m.do(line); r.Failed() || m.reads > 10 {
			t.Errorf("%s read %d members and gave %.80v", line, m.reads, r)
		}
	}
}

func TestSizesFromUsersAreBounded(t *testing.T) {
	t.Parallel()
	m := filled()
	m.do("setrange big 60000 x")
	m.do("sadd long " + strings.Repeat("x", 60_000))
	for line, want := range map[string]string{
		"srandmember s -4611686018427387904":      "at most 1000000",
		"srandmember long -5000":                  "more than 256 MiB",
		"mget" + strings.Repeat(" big", 5000):     "more than 256 MiB",
		"setrange n 9223372036854775807 x":        "maximum allowed size",
		"setbit n 4294967295 1":                   "maximum allowed size",
		"append big " + strings.Repeat("x", 6000): "maximum allowed size",
		"incrbyfloat n 1e999999999":               "not a valid float",
		"keys " + strings.Repeat("*a", 600):       "more than 1024 bytes",
		"PFADD visitors a":                        "use SADD",
	} {
		if r := m.do(line); !r.Failed() || !strings.Contains(r.Text, want) {
			t.Errorf("%.40s gave %.80v, want an error with %q", line, r.Text, want)
		}
	}
	if Match(strings.Repeat("a*", 200)+"b", strings.Repeat("a", 2000)) { // it would never return if it tried all splits
		t.Error("the pattern matches")
	}
}

func TestRandomMembersAreUniform(t *testing.T) {
	t.Parallel()
	m := newMemory()
	for i := range 40 {
		m.do(fmt.Sprint("sadd s ", i))
	}
	for _, count := range []int{2, 20, -2, -20} { // by index and from a scan
		seen := map[string]int{}
		for range 8000 / max(count, -count) {
			for _, item := range m.do(fmt.Sprint("srandmember s ", count)).Items {
				seen[item.Text]++
			}
		}
		for i := range 40 {
			if n := seen[fmt.Sprint(i)]; n < 140 || n > 260 {
				t.Errorf("count %d: member %d came %d times, want about 200", count, i, n)
			}
		}
	}
}

func TestHotCommandsAllocateOnlyTheirResult(t *testing.T) {
	ks := Empty(0)
	for line, want := range map[string]float64{"GET k": 0, "SET k v": 0, "SET k v NX EX 10": 0, "INCRBY k 1000": 1} {
		args := strings.Fields(line)
		if got := testing.AllocsPerRun(100, func() { c, _ := Check(args); c.Run(ks, args) }); got > want {
			t.Errorf("%s allocates %v times, want %v", line, got, want)
		}
	}
}

func TestWait(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"blpop a b 0":                   "[a b] 0 ",
		"bzpopmin a 0.0001":             "[a] 1 ",
		"blmove a b left right 1.5":     "[a] 1500 ",
		"brpoplpush a b 1e15":           "[a] 3153600000000 ",
		"blmpop 2 2 a b left count 3":   "[a b] 2000 ",
		"bzmpop 2 3 a b min":            "[] 0 ERR syntax error",
		"xread block 5 streams a b 0 $": "[a b] 5 ",
		"brpop a -1":                    "[] 0 ERR timeout is negative",
	} {
		args := strings.Fields(line)
		c, _ := Check(args)
		if keys, ms, failure := c.Wait(args); fmt.Sprintf("%v %d %s", keys, ms, failure.Text) != want {
			t.Errorf("%s waits for %v, %d ms, %q; want %s", line, keys, ms, failure.Text, want)
		}
	}
}

func TestDescribe(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"command info MSET nothing":           `[["mset",-3,["write"],1,-1,2,[],[],[],[]],null]`,
		"command getkeys zunionstore d 2 a b": `["d","a","b"]`,
		"command getkeys eval script 1 a b":   `["a"]`,
		"command getkeys lmpop 9 a left":      `{"error":"ERR Invalid arguments specified for command"}`,
		"command docs get":                    `["get",["summary","GET key","group","string"]]`,
		"command count":                       fmt.Sprint(len(Commands())),
	} {
		args := strings.Fields(line)
		if got := RESTResult(args, Describe(args)).String(); got != want {
			t.Errorf("%s gave %s, want %s", line, got, want)
		}
	}
}

func TestRESTForm(t *testing.T) {
	t.Parallel()
	m := newMemory()
	for _, step := range [][2]string{
		{`["ZADD", "z", [0.1, "a", ["+inf", "b"]]]`, `2`},
		{`["ZRANGE", "z", 0, -1, "WITHSCORES"]`, `["a",0.1,"b","inf"]`},
		{`["ZSCAN", "z", 0]`, `["cursor:inf-b",[0.1,"a","inf","b"]]`},
		{`["ZSCAN", "z", "cursor:inf-b"]`, `["0",[]]`},
		{`["ZADD", "z", "INCR", 1, "a"]`, `"1.1"`},
		{`["ZPOPMIN", "z"]`, `["a","1.1"]`},
		{`[["HINCRBY", "h", "n", 9007199254740993], ["HINCRBYFLOAT", "h", "f", 10.5], ["HINCRBYFLOAT", "h", "g", 1e-9]]`, `"9007199254740993" "10.500000" "0.000000001"`},
		{`[["SET", "k", {"base64": "/wA="}], ["GET", "k"], ["HINCRBY", "k", "n", 1]]`, `"OK" {"base64":"/wA="} {"error":"` + errWrongType + `"}`},
		{`[["RPUSH", "l", "a", "a"], ["LPOS", "l", "a", "RANK", 0], ["TIME"]]`, `2 0 [1000,0]`},
		{`["SET", "k", null]`, `argument 2 must be`},
		{`["SET", "k", {"base64": "?"}]`, `argument 2 must be`},
		{`[["GET", "k"], "GET"]`, `the body must be`},
		{`[[]]`, `the body must be`},
	} {
		body, err := value.Parse([]byte(step[0]), value.DefaultLimits)
		if err != nil {
			t.Fatal(err)
		}
		commands, err := RESTArguments(body)
		var results []string
		for _, args := range commands {
			c, _ := Check(args)
			results = append(results, RESTResult(args, c.Run(m, args)).String())
		}
		if got := strings.Join(results, " "); got != step[1] && (err == nil || !strings.HasPrefix(err.Error(), step[1])) {
			t.Errorf("%s gave %s and %v, want %s", step[0], got, err, step[1])
		}
	}
}

// FuzzCommand checks that no arguments cause a panic, and that reads and failed commands write nothing.
func FuzzCommand(f *testing.F) {
	for _, c := range Commands() {
		for _, rest := range []string{" l 1 -9223372036854775808", " 9223372036854775807 z z 0", " z 0x1p-2 a", " s", " x g c 0 1 force", " x maxlen 0 * a"} {
			f.Add(c.Name + rest)
		}
	}
	f.Add(`keys *[^a-\`)
	f.Fuzz(func(t *testing.T, line string) {
		m, args := filled(), strings.Split(line, " ")
		Describe(slices.Insert(slices.Clone(args), 0, "command", "getkeys"))
		c, _ := Check(args)
		if c == nil {
			return
		}
		before, reply := m.contents(), c.Run(m, args)
		RESTResult(args, reply)
		if c.Blocking {
			c.Wait(args)
		}
		if after := m.contents(); after != before && (reply.Failed() || !c.Write) {
			t.Errorf("%q gave %v and changed %s to %s", line, reply, before, after)
		}
	})
}
