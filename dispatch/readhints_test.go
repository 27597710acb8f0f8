package dispatch

import (
	"errors"
	"strconv"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/dispatch/command"
)

func TestReadHintIsForOneCallerAndExpires(t *testing.T) {
	t.Parallel()
	hints, key := newReadHints(), readHintKey{authorization: "ana", collection: "bank"}
	route := new(api.CachedRoute)
	hints.put(key, route, 0)
	if hint := hints.get(key, readHintLifetime-1); hint == nil || hint.route != route {
		t.Errorf("got %v", hint)
	}
	for i := range 10 * len(hints.slots) {
		if hints.get(readHintKey{authorization: strconv.Itoa(i), collection: "bank"}, 0) != nil {
			t.Errorf("caller %d gets the hint of another", i)
		}
	}
	if hints.get(key, readHintLifetime) != nil {
		t.Error("the hint has not expired")
	}
}

// hintedRead begins a read for which the backend has a hint.
func hintedRead() (*Session, *Backend, *command.Address) {
	b := &Backend{Service: new(api.Service), readHints: newReadHints()}
	b.readHints.put(readHintKey{authorization: "ana", collection: "bank", region: "eu"}, new(api.CachedRoute), 0)
	s, address := new(Dispatcher).newSession(), command.Get{Collection: "bank", Key: "eu:1"}.Address()
	s.Authorization = "ana"
	s.begin(&address)
	return s, b, &address
}

func findsHint(s *Session, b *Backend, a *command.Address) bool {
	key, ok := s.hintKey(b, &a.Target)
	return ok && b.readHints.get(key, 0) != nil
}

func TestRegionHintIsOnlyForPlainReads(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*Session, *command.Address){
		"another region": func(_ *Session, a *command.Address) { a.Target.Key = "us:1" },
		"bare key":       func(_ *Session, a *command.Address) { a.Target.Key = "eu" },
		"write":          func(_ *Session, a *command.Address) { a.Operation = "removeDocument" },
		"another tenant": func(s *Session, _ *command.Address) { s.Tenant = "other" },
		"another fabric": func(s *Session, _ *command.Address) { s.Fabric = "other" },
		"named region":   func(s *Session, _ *command.Address) { s.Region = "us" },
		"parameter":      func(s *Session, _ *command.Address) { s.RegionHint = "us" },
		"transaction":    func(s *Session, _ *command.Address) { s.Transaction = "7" },
		"password":       func(s *Session, _ *command.Address) { s.Address = "127.0.0.1" },
		"forwarded":      func(s *Session, _ *command.Address) { s.Routing.From = "nyc" },
	} {
		s, b, a := hintedRead()
		change(s, a)
		if s.begin(a); findsHint(s, b, a) {
			t.Errorf("%s: the command follows the hint", name)
		}
	}
}

func TestRefusalDropsRegionHint(t *testing.T) {
	t.Parallel()
	for code, want := range map[api.Code]struct{ kept, rerouted bool }{
		api.DocumentNotFound: {kept: true}, api.KeyNotFound: {kept: true},
		api.Unauthorized: {}, api.RegionUnreachable: {},
		api.WrongScope: {rerouted: true}, api.RegionNotFound: {rerouted: true}, api.OutsideRegion: {rerouted: true},
	} {
		s, b, a := hintedRead()
		key, _ := s.hintKey(b, &a.Target)
		if s.hint = b.readHints.get(key, 0); s.hint == nil {
			t.Fatal("a plain read finds no hint")
		}
		err := s.checkHint(api.Fail(code, "refused"))
		if kept := findsHint(s, b, a); kept != want.kept || errors.Is(err, ErrDeclined) != want.rerouted {
			t.Errorf("%s: got %v, and kept is %v", code, err, kept)
		}
	}
}
