package apptest

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/redistest"
	"github.com/selvedge-db/selvedge/internal/testport"
	"github.com/selvedge-db/selvedge/internal/testprogram"
	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/redis/resp"
)

func TestRedisScriptsGuide(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	testprogram.Path(t, "redis-cli")
	runGuide(t, "clients/redis-scripts", 8, 5)
}

// channelPlanet has two locations with two machines each.
type channelPlanet struct{ *story }

// dial connects to a machine: 0 and 2 are at the first location, 1 and 3 at the second.
func (p channelPlanet) dial(t *testing.T, machine int, credential string) *redistest.Client {
	t.Helper()
	c := redistest.Dial(t, fmt.Sprintf("127.0.0.1:%d", p.port+machine))
	c.Await("AUTH "+credential, "OK")
	return c
}

func (p channelPlanet) cli(t *testing.T, line string) {
	t.Helper()
	s := *p.story
	s.t = t
	s.shell(strings.ReplaceAll(line, "selvedge ", built+" "))
}

func TestRedisScriptsAndChannels(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	p := channelPlanet{&story{t: t, folder: t.TempDir(), port: testport.Take(t, 10)}}
	p.env = []string{"SELVEDGE_URL=" + url(p.port), "SELVEDGE_API_KEY=" + apiKey}
	p.serve("selvedge dev --locations fra,ams --machines 2 --wan none --data planet --api-key " + apiKey)
	for name, check := range map[string]func(*testing.T, channelPlanet){"replies": checkRepliesOfRedis, "locations": checkChannelsBetweenLocations,
		"transactions": checkScriptTransactions, "rights": checkChannelRights, "slow": checkSlowSubscriber, "move": checkChannelsAfterMove} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p.cli(t, "selvedge fabric create "+name)
			check(t, p)
		})
	}
}

// rootOf returns the arguments of AUTH for a fabric.
func rootOf(fabric string) string { return fabric + ":apikey " + apiKey }

func sendWords(t *testing.T, c io.Writer, words ...string) {
	t.Helper()
	_, err := c.Write(resp.AppendCommand(nil, words...))
	must(t, err)
}

func expectReplies(t *testing.T, c *redistest.Client, wanted ...string) {
	t.Helper()
	for _, want := range wanted {
		if got := c.Receive(); !strings.Contains(got, want) {
			t.Fatalf("got %.200q, want %q", got, want)
		}
	}
}

// checkRepliesOfRedis compares the bytes of replies with those of redis-server, in both protocols.
func checkRepliesOfRedis(t *testing.T, p channelPlanet) {
	testprogram.Path(t, "redis-server")
	port := strconv.Itoa(testport.Take(t, 1))
	server := startCommand(t, exec.CommandContext(t.Context(), "redis-server", "--bind", "127.0.0.1", "--port", port, "--save", "", "--dir", t.TempDir()))
	until(t, "redis-server is ready", func() string {
		if !strings.Contains(server.text(), "Ready to accept") {
			return server.text() + "..."
		}
		return ""
	})
	for _, version := range []string{"2", "3"} {
		ours, theirs := p.dial(t, 0, rootOf("replies")), redistest.Dial(t, "127.0.0.1:"+port)
		ours.Do("HELLO " + version)
		theirs.Do("HELLO " + version)
		for _, commands := range comparedCommands(t) {
			if got, want := rawReplies(t, ours, commands), rawReplies(t, theirs, commands); got != want {
				t.Errorf("RESP%s %q:\n got %q\nwant %q", version, commands, got, want)
			}
		}
	}
}

func comparedCommands(t *testing.T) (cases [][][]string) {
	scripts, err := os.ReadFile("testdata/redis-scripts.txt")
	must(t, err)
	for line := range strings.Lines(string(scripts)) {
		cases = append(cases, [][]string{{"EVAL", line, "2", "k1", "k2", "010", "3", "text"}})
	}
	for _, source := range []string{"local a = 1\n\nerror('x')", "local a = 1\nredis.call('nothing')\nreturn a", "redis.call('set', 'a', 1)", "return redis.call('publish', 'a', 1)",
		"#!lua\nreturn 1", "#!lua flags=no-writes,allow-stale\nreturn redis.call('set', 'a', 1)", "#!lua flags=what\n", "#!js\n", "#!lua name=a\n", "#!lua"} {
		cases = append(cases, [][]string{{"EVAL", source, "0"}, {"EVAL_RO", source, "0"}})
	}
	const sha = "63143b6f8007b98c53ca2149822777b3566f9241" // of "return"
	for _, line := range []string{
		"EVAL return -1; EVAL return 1; EVAL return x; EVALSHA short 0; SCRIPT FLUSH; EVALSHA " + sha + " 0; SCRIPT LOAD return; EVALSHA_RO " + strings.ToUpper(sha) + " 0",
		"SCRIPT EXISTS " + sha + " none; SCRIPT FLUSH ASYNC; SCRIPT EXISTS " + sha + "; SCRIPT FLUSH x; SCRIPT LOAD; SCRIPT EXISTS",
		"MULTI; SCRIPT LOAD return; EVALSHA " + sha + " 0; PUBLISH a b; PUBSUB NUMPAT; EXEC",
		"UNSUBSCRIBE; PUNSUBSCRIBE a; SUBSCRIBE a b a; PSUBSCRIBE a*; PING; PING x; GET none; UNSUBSCRIBE b c; UNSUBSCRIBE; UNSUBSCRIBE; PUNSUBSCRIBE; PUBSUB CHANNELS",
		"SUBSCRIBE; PUBLISH a; PUBSUB NUMSUB",
	} {
		var commands [][]string
		for command := range strings.SplitSeq(line, ";") {
			commands = append(commands, strings.Fields(command))
		}
		cases = append(cases, commands)
	}
	return cases
}

// rawReplies returns the bytes that answer commands. Nothing may be unread before, and nothing is afterwards.
func rawReplies(t *testing.T, c *redistest.Client, commands [][]string) (text string) {
	const end = "the end"
	must(t, c.SetReadDeadline(time.Now().Add(patience)))
	for _, words := range append(commands, []string{"ECHO", end}) {
		sendWords(t, c, words...)
	}
	for in := bufio.NewReader(c); !strings.HasSuffix(text, end+"\r\n"); {
		line, err := in.ReadString('\n')
		must(t, err)
		text += line
	}
	return text
}

// awaitLink returns when the messages of a publisher reach the location of a probe. It uses up the probe.
func awaitLink(t *testing.T, publisher, probe *redistest.Client) {
	probe.Expect("SUBSCRIBE probe", "[subscribe probe 1]")
	arrived := make(chan string, 1)
	go func() { arrived <- probe.Receive() }()
	until(t, "a message arrives", func() string {
		if publisher.Do("PUBLISH probe x"); len(arrived) == 0 {
			return "none has"
		}
		return ""
	})
}

func checkChannelsBetweenLocations(t *testing.T, p channelPlanet) {
	publisher := p.dial(t, 2, rootOf("locations"))
	awaitLink(t, publisher, p.dial(t, 1, rootOf("locations")))
	var subscribers []*redistest.Client
	for machine := range 4 {
		c := p.dial(t, machine, rootOf("locations"))
		c.Expect("SELECT 3; SUBSCRIBE n\xff; PSUBSCRIBE n?", "OK; [subscribe n\xff 1]; [psubscribe n? 2]")
		subscribers = append(subscribers, c)
	}
	otherFabric := p.dial(t, 0, apiKey)
	otherFabric.Expect("PSUBSCRIBE *", "[psubscribe * 1]")
	publisher.Expect("PUBLISH n\xff \x00\xfe; PUBLISH other 1; PUBLISH n2 2; PUBSUB NUMSUB n\xff; PUBSUB CHANNELS n*; PUBSUB NUMPAT", "4; 0; 2; [n\xff 4]; [n\xff]; 1")
	for _, c := range subscribers {
		expectReplies(t, c, "[message n\xff \x00\xfe]", "[pmessage n? n\xff \x00\xfe]", "[pmessage n? n2 2]")
	}
	p.dial(t, 0, apiKey).Expect("PUBLISH own 1", "1")
	expectReplies(t, otherFabric, "[pmessage * own 1]")
	subscribers[0].Expect("RESET", "RESET")
	must(t, subscribers[2].Close())
	publisher.Await("PUBSUB NUMSUB n\xff; PUBSUB NUMPAT", "[n\xff 2]; 0")
}

func checkScriptTransactions(t *testing.T, p channelPlanet) {
	subscriber, c := p.dial(t, 2, rootOf("transactions")), p.dial(t, 0, rootOf("transactions"))
	subscriber.Expect("SUBSCRIBE c", "[subscribe c 1]")
	for _, end := range []string{"local t = {} for i = 1, 1e3 do t[i] = ('x'):rep(2^24) end", "local t = {} t[1] = t return t"} {
		c.Expect("MULTI; SET lost 1; PUBLISH c lost", "OK; QUEUED; QUEUED")
		sendWords(t, c, "EVAL", "redis.call('set', 'lost', 2) redis.call('publish', 'c', 'lost') "+end, "0")
		c.Send("EXEC; GET lost")
		expectReplies(t, c, "QUEUED", "the script was killed and wrote nothing", "nil")
	}
	c.Expect("WATCH w; SET w 1; MULTI; PUBLISH c lost; EXEC", "OK; OK; OK; QUEUED; nil")
	c.Expect("MULTI; SET w 2; PUBLISH c first; EXEC", "OK; QUEUED; QUEUED; [OK 1]")
	expectReplies(t, subscriber, "[message c first]")

	// Concurrent scripts conflict and run again, and yet each counts and publishes once.
	const writers, rounds = 4, 10
	var all []*redistest.Client
	for i := range writers {
		all = append(all, p.dial(t, i%2*2, rootOf("transactions")))
	}
	for i := range writers * rounds {
		sendWords(t, all[i%writers], "EVAL", "local n = (redis.call('get', 'n') or 0) + 1 redis.call('set', 'n', n) return redis.call('publish', 'c', n)", "0")
	}
	seen := map[string]bool{}
	for i := range writers * rounds {
		expectReplies(t, all[i%writers], "1")
		seen[subscriber.Receive()] = true
	}
	c.Expect("GET n; PUBLISH c last", fmt.Sprint(writers*rounds, "; 1"))
	if expectReplies(t, subscriber, "[message c last]"); len(seen) != writers*rounds {
		t.Errorf("the messages were %v", seen)
	}
	p.dial(t, 1, rootOf("transactions")).Await("GET n", fmt.Sprint(writers*rounds))
}

func checkChannelRights(t *testing.T, p channelPlanet) {
	root := p.dial(t, 0, rootOf("rights"))
	root.Expect("SET k v; SELECT 1; SET k v", "OK; OK; OK")
	p.cli(t, `export SELVEDGE_FABRIC=rights; selvedge role set reader --read redis0 && selvedge role set other '{"collections": {"redis1": ["read", "write"]}}' &&
		echo long-secret | selvedge user create rita --role reader && echo long-secret | selvedge user create otto --role other && echo long-secret | selvedge tenant create acme`)
	reader, other, tenant := p.dial(t, 2, "rights:rita long-secret"), p.dial(t, 0, "rights:otto long-secret"), p.dial(t, 0, "acme/root long-secret")
	reader.Expect("EVAL_RO return(redis.call('get','k')) 0; EVAL return(1) 0; SCRIPT FLUSH; PUBLISH c 1; SUBSCRIBE c", "v; -NOPERM; -NOPERM; -NOPERM; [subscribe c 1]")
	other.Expect("SELECT 1; SUBSCRIBE c; PUBLISH c 1; PUBSUB CHANNELS; EVAL redis.pcall('publish','c',1) 0; EVAL redis.pcall('flushdb') 0; GET k", "OK; -NOPERM; -NOPERM; -NOPERM; -NOPERM; -NOPERM; v")
	sha := root.Do("SCRIPT LOAD return(7)")
	tenant.Expect("PUBLISH c 1; EVALSHA "+sha+" 0", "0; -NOSCRIPT")
	root.Expect("PUBLISH c allowed", "1")
	expectReplies(t, reader, "[message c allowed]")
	p.cli(t, `export SELVEDGE_FABRIC=rights; selvedge role set reader '{}'`)
	root.Do("PUBLISH c secret")
	expectReplies(t, reader, "EOF")
}

func checkSlowSubscriber(t *testing.T, p channelPlanet) {
	p.cli(t, "SELVEDGE_FABRIC=slow selvedge collection create redis0 --local")
	slow, publisher := p.dial(t, 0, rootOf("slow")), p.dial(t, 0, rootOf("slow"))
	slow.Expect("SUBSCRIBE c", "[subscribe c 1]")
	message := strings.Repeat("x", 1<<20)
	publisher.Expect("PUBLISH c x"+message, "-ERR a channel may have")
	publisher.Await("PUBLISH c "+message, "0")
}

// checkChannelsAfterMove also covers the relay between a machine that runs a fabric and the one that has the links.
func checkChannelsAfterMove(t *testing.T, p channelPlanet) {
	p.cli(t, "selvedge machine move move a")
	subscriber := p.dial(t, 0, rootOf("move"))
	subscriber.Expect("SUBSCRIBE c", "[subscribe c 1]")
	p.cli(t, "selvedge machine move move b")
	expectReplies(t, subscriber, "EOF")
	awaitLink(t, p.dial(t, 1, rootOf("move")), p.dial(t, 0, rootOf("move")))
	awaitLink(t, p.dial(t, 0, rootOf("move")), p.dial(t, 1, rootOf("move")))
	sha := p.dial(t, 0, rootOf("move")).Do("SCRIPT LOAD return(7)")
	p.dial(t, 2, rootOf("move")).Expect("EVALSHA "+sha+" 0", "7")
}
