package dispatch

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"reflect"
	"testing"
	"unsafe"

	verbs "github.com/selvedge-db/selvedge/api/redis"
	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/redis"
	"github.com/selvedge-db/selvedge/value"
)

var update = flag.Bool("update", false, "rewrite the samples in testdata; only for commands that no release has")

// notSent lists the fields that stay on their machine, as TYPE.FIELD, with the reason.
var notSent = map[string]string{
	"Error.cause":               "it is for the log of the machine that has failed",
	"Envelope.Data":             "it follows from the operation",
	"Envelope.metrics":          "it follows from the operation",
	"Envelope.publicFilesOf":    "the handler sets it at the machine that serves the file",
	"Envelope.Device":           "its proof travels instead",
	"StreamMessage.ID":          "only a read sets it",
	"StreamMessage.Published":   "only a read sets it",
	"StreamMessage.Failed":      "only a read sets it",
	"StreamMessage.receipt":     "only a read sets it",
	"Tag.Moved":                 "no request can set it",
	"Routing.Forwardable":       "Run sets it",
	"Routing.RegionForwardable": "Run sets it",
	"Routing.Lease":             "Run sets it",
}

// addedLater has the fields that the released samples lack. Each has a test of its own.
var addedLater = map[string]bool{"Stats.SpilledBytes": true, "Envelope.CopyRun": true, "Error.Reason": true, "WriteReply.LacksFiles": true,
	"Truncate.InSteps": true, "TruncateAtomically.InSteps": true, "Remote.SawLateRows": true, "Routing.MigratedAt": true,
	"Subscription.IsSharded": true, "Redis.Pipelined": true}

// filler gives every field a value of its own. Only the flag with the number onlyFlag is set, or all for 0.
type filler struct {
	t                  testing.TB
	n, flags, onlyFlag int
	inReply            bool
}

func (f *filler) fill(v reflect.Value) {
	v = reflect.NewAt(v.Type(), unsafe.Pointer(v.UnsafeAddr())).Elem() // also sets unexported fields
	f.n++
	switch {
	case v.Type() == reflect.TypeFor[value.Value]():
		v.Set(reflect.ValueOf(value.String(fmt.Sprint("\x00é", f.n))))
	case v.CanInt():
		v.SetInt(int64(f.n))
	case v.CanUint():
		v.SetUint(uint64(f.n%255 + 1))
	case v.CanFloat():
		v.SetFloat(float64(f.n) + 0.5)
	case v.Kind() == reflect.Bool:
		f.flags++
		v.SetBool(f.onlyFlag == 0 || f.onlyFlag == f.flags)
	case v.Kind() == reflect.String:
		v.SetString(fmt.Sprint("\xff", f.n))
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		f.fill(v.Elem())
	case v.Type() == reflect.TypeFor[[]redis.Reply]() && f.inReply: // the type is recursive
	case v.Kind() == reflect.Slice:
		if v.Type() == reflect.TypeFor[[]redis.Reply]() {
			f.inReply = true
			defer func() { f.inReply = false }()
		}
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		f.fill(v.Index(0))
		f.fill(v.Index(1))
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			if name := v.Type().Name() + "." + v.Type().Field(i).Name; notSent[name] == "" && !addedLater[name] {
				f.fill(v.Field(i))
			}
		}
	default:
		f.t.Fatalf("a field of type %s cannot travel", v.Type())
	}
}

// encoding is a type that travels, and the function that codes a pointer to it.
type encoding struct {
	name string
	of   reflect.Type
	code func(*command.Coder, reflect.Value)
}

func encodings() []encoding {
	all := []encoding{
		{"request", reflect.TypeFor[requestHead](), func(c *command.Coder, p reflect.Value) { p.Interface().(*requestHead).code(c) }},
		{"reply", reflect.TypeFor[replyHead](), func(c *command.Coder, p reflect.Value) { p.Interface().(*replyHead).code(c) }},
	}
	for name, r := range receivers {
		codeResult := reflect.ValueOf(r.zero).MethodByName("CodeResult")
		all = append(all, encoding{name, reflect.TypeOf(r.zero), func(c *command.Coder, p reflect.Value) {
			p.Elem().Set(p.MethodByName("Code").Call([]reflect.Value{reflect.ValueOf(c)})[0])
		}}, encoding{name + "-result", codeResult.Type().In(1).Elem(), func(c *command.Coder, p reflect.Value) {
			codeResult.Call([]reflect.Value{reflect.ValueOf(c), p})
		}})
	}
	return all
}

func (e encoding) sample(f *filler) (reflect.Value, []byte) {
	p := reflect.New(e.of)
	f.fill(p.Elem())
	return p, e.encode(p)
}

func (e encoding) encode(p reflect.Value) []byte {
	c := command.NewEncoder(nil)
	e.code(c, p)
	return c.Message()
}

func (e encoding) decode(message []byte) (reflect.Value, error) {
	p, c := reflect.New(e.of), command.NewDecoder(message)
	e.code(c, p)
	return p, c.End()
}

func TestEveryFieldSurvivesEncoding(t *testing.T) {
	t.Parallel()
	for _, e := range encodings() {
		for only, flags := 0, 0; only <= flags; only++ {
			f := &filler{t: t, onlyFlag: only}
			sent, message := e.sample(f)
			flags = f.flags
			if got, err := e.decode(message); err != nil || !reflect.DeepEqual(got.Interface(), sent.Interface()) {
				t.Errorf("%s: %v\nsent %+v\ngot  %+v", e.name, err, sent.Elem(), got.Elem())
				break
			}
		}
	}
}

func TestSpilledBytesTravelInUnusedBits(t *testing.T) {
	t.Parallel()
	var sent, got command.QueryBatch
	sent.More, sent.Stats.SpilledBytes = true, 1<<40
	c := command.NewEncoder(nil)
	command.Query{}.CodeResult(c, &sent)
	const sample = "\x01\x00\x00\x82\x80\x80\x80\x80\x80\x04\x00"
	if !bytes.HasPrefix(c.Message(), []byte(sample)) {
		t.Errorf("encoded as %q", c.Message())
	}
	command.Query{}.CodeResult(command.NewDecoder(c.Message()), &got)
	if got.Stats != sent.Stats || !got.More || got.Counted {
		t.Errorf("decoded as %+v", got)
	}
}

func TestLacksFilesTravelsInAnUnusedBit(t *testing.T) {
	t.Parallel()
	var got command.WriteReply
	c := command.NewEncoder(nil)
	command.Write{}.CodeResult(c, &command.WriteReply{LacksFiles: true})
	command.Write{}.CodeResult(command.NewDecoder(c.Message()), &got)
	if string(c.Message()) != "\x01\x00\x00\x00\x00\x00\x00\x00\x20" || !got.LacksFiles {
		t.Errorf("encoded as %q, decoded as %+v", c.Message(), got)
	}
}

func TestSawLateRowsTravelsInAnUnusedBit(t *testing.T) {
	t.Parallel()
	var sent, got replyHead
	sent.SawLateRows = true
	c := command.NewEncoder(nil)
	sent.code(c)
	got.code(command.NewDecoder(c.Message()))
	if string(c.Message()) != "\x01\x00\x00\x00\x00\x00\x00\x00\x08\x00" || !got.SawLateRows {
		t.Errorf("encoded as %q, decoded as %+v", c.Message(), got)
	}
}

func TestInStepsTravelsInAnUnusedBit(t *testing.T) {
	t.Parallel()
	c := command.NewEncoder(nil)
	command.Truncate{InSteps: true}.Code(c)
	if got := (command.Truncate{}).Code(command.NewDecoder(c.Message())); string(c.Message()) != "\x01\x00\x00\x04" || !got.InSteps {
		t.Errorf("encoded as %q, decoded as %+v", c.Message(), got)
	}
}

func TestPipelinedTravelsInAnUnusedBit(t *testing.T) {
	t.Parallel()
	c := command.NewEncoder(nil)
	command.Redis{Pipelined: true}.Code(c)
	if got := (command.Redis{}).Code(command.NewDecoder(c.Message())); string(c.Message()) != "\x01\x00\x00\x00\x04" || !got.Pipelined || got.Write {
		t.Errorf("encoded as %q, decoded as %+v", c.Message(), got)
	}
}

func TestIsShardedTravelsInAnUnusedBit(t *testing.T) {
	t.Parallel()
	c := command.NewEncoder(nil)
	sent := command.RedisSubscribe{Subscriptions: []verbs.Subscription{{IsSharded: true}}}
	sent.Code(c)
	got := command.RedisSubscribe{}.Code(command.NewDecoder(c.Message()))
	if !bytes.HasSuffix(c.Message(), []byte("\x00\x04")) || !reflect.DeepEqual(got, sent) || sent.Address().Level == 0 {
		t.Errorf("encoded as %q, decoded as %+v", c.Message(), got)
	}
}

func TestCopyRunTravelsBehindAFlag(t *testing.T) {
	t.Parallel()
	var sent, got requestHead
	sent.envelope.CopyRun = "c/run"
	c := command.NewEncoder(nil)
	sent.code(c)
	got.code(command.NewDecoder(c.Message()))
	if !bytes.HasSuffix(c.Message(), []byte("\x04\x0ac/run\x00")) || !reflect.DeepEqual(got, sent) {
		t.Errorf("encoded as %q, decoded as %+v", c.Message(), got)
	}
}

func TestMigratedAtTravelsBehindAFlag(t *testing.T) {
	t.Parallel()
	var sent, got requestHead
	sent.envelope.Routing.MigratedAt = 7
	c := command.NewEncoder(nil)
	sent.code(c)
	got.code(command.NewDecoder(c.Message()))
	if !bytes.HasSuffix(c.Message(), []byte("\x08\x0e\x00")) || !reflect.DeepEqual(got, sent) {
		t.Errorf("encoded as %q, decoded as %+v", c.Message(), got)
	}
}

func TestDamagedMessagesAreRefused(t *testing.T) {
	t.Parallel()
	for _, e := range encodings() {
		_, message := e.sample(&filler{t: t})
		damaged := [][]byte{append(bytes.Clone(message), 0), append([]byte{command.Version + 1}, message[1:]...)}
		for n := range message {
			damaged = append(damaged, message[:n])
		}
		for _, d := range damaged {
			if _, err := e.decode(d); err == nil {
				t.Errorf("%s accepts %q", e.name, d)
			}
		}
	}
}

func TestEncodingsMatchTheirSamples(t *testing.T) {
	t.Parallel()
	for _, e := range encodings() {
		_, message := e.sample(&filler{t: t})
		path, text := fmt.Sprintf("testdata/%d/%s.txt", command.Version, e.name), fmt.Sprintf("%+q\n", message)
		if *update {
			if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if sample, err := os.ReadFile(path); err != nil || string(sample) != text {
			t.Errorf("the encoding of %s has changed, which needs a new command.Version: %v\n%s%s", e.name, err, sample, text)
		}
	}
}

func FuzzDecoding(f *testing.F) {
	all := encodings()
	for _, e := range all {
		_, message := e.sample(&filler{t: f})
		f.Add(message)
	}
	f.Fuzz(func(t *testing.T, message []byte) {
		for _, e := range all {
			if p, err := e.decode(message); err == nil {
				canonical := e.encode(p)
				if again, err := e.decode(canonical); err != nil || !bytes.Equal(e.encode(again), canonical) {
					t.Errorf("%s: %q does not survive a second encoding: %v", e.name, message, err)
				}
			}
		}
	})
}
