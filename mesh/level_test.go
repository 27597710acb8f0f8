package mesh

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/selvedge-db/selvedge/internal/feature"
)

// releasedEndpoint answers like 0.4.0, which tells no level, or like 0.3.0, which has no streams of calls.
type releasedEndpoint struct {
	*Transport
	release string
}

type withoutHeader struct{ grpc.ServerStream }

func (withoutHeader) SetHeader(metadata.MD) error { return nil }

func (e releasedEndpoint) acceptCalls(s grpc.ServerStream) error {
	if e.release == "0.3.0" {
		return status.Error(codes.Unimplemented, "unknown method")
	}
	return e.Transport.acceptCalls(withoutHeader{s})
}

// floorCases has the advice that a release gets at a floor, or "" if it is accepted.
var floorCases = []struct {
	release string
	floor   uint32
	advice  string
}{
	{"0.3.0", feature.Oldest, "upgrade it to 0.4.0 first, or stop all locations"},
	{"0.4.0", feature.Oldest, ""},
	{"0.4.0", feature.Current, "upgrade it to 0.5.0"},
}

func answerNothing(context.Context, string, string, []byte) ([]byte, error) { return nil, nil }

// newFloored returns a transport with a floor, and the number of refusals that it has reported.
func newFloored(t *testing.T, floor uint32) (*Transport, *atomic.Int32) {
	reported := new(atomic.Int32)
	return newTransport(t, Config{Name: "fra", Handler: newRecorder(t), OnCall: answerNothing, Floor: func() uint32 { return floor },
		OnTooOld: func(*feature.TooOldError) { reported.Add(1) }}), reported
}

func expectAdvice(t *testing.T, release, advice string, reported int32, errs ...error) {
	t.Helper()
	for i, err := range errs {
		if refused := advice != ""; (err != nil) != refused || !strings.Contains(fmt.Sprint(err), advice) || refused != (reported > 0) {
			t.Errorf("%s, attempt %d: %v after %d reports; want %q", release, i, err, reported, advice)
		}
	}
}

func TestReceiverBelowTheFloorGetsNothing(t *testing.T) {
	t.Parallel()
	for _, c := range floorCases {
		var received atomic.Int32
		syd := newTransport(t, Config{Name: "syd", Handler: newRecorder(t), Admit: func(PeerInfo) error { received.Add(1); return nil },
			OnCall: func(context.Context, string, string, []byte) ([]byte, error) { received.Add(1); return nil, nil }})
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		server, address := newServer(releasedEndpoint{syd, c.release}, syd.cfg.Identity), listener.Addr().String()
		t.Cleanup(server.Stop)
		go func() { _ = server.Serve(listener) }()

		fra, reported := newFloored(t, c.floor)
		_, callErr := fra.Call(t.Context(), address, "join", nil)
		_, pooledErr := fra.CallPooled(t.Context(), Peer{"syd", address}, "region")
		conn, err := fra.connect(address)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		_, streamErr := fra.greet(ctx, cancel, conn, "syd")
		cancel()
		_ = conn.Close()
		expectAdvice(t, c.release, c.advice, reported.Load(), callErr, pooledErr, streamErr)
		if c.advice != "" && (received.Load() > 0 || !errors.Is(pooledErr, ErrUnsent)) {
			t.Errorf("%s has received %d requests; the pooled call: %v", c.release, received.Load(), pooledErr)
		}
	}
}

func TestCallerBelowTheFloorGetsAdvice(t *testing.T) {
	t.Parallel()
	syd := newTransport(t, Config{Name: "syd", Handler: newRecorder(t)})
	for _, c := range floorCases {
		fra, reported := newFloored(t, c.floor)
		conn, err := grpc.NewClient("passthrough:///"+listen(t, fra), grpc.WithTransportCredentials(credentials.NewTLS(syd.cfg.Identity.client())),
			grpc.WithNoProxy(), grpc.WithDefaultCallOptions(grpc.ForceCodecV2(rawCodec{})))
		if err != nil {
			t.Fatal(err)
		}
		ctx := t.Context()
		if c.release == "0.4.0" {
			ctx = metadata.AppendToOutgoingContext(ctx, planetHeader, "") // it does not know its planet before it has joined
		}
		_, callErr := invoke(ctx, syd, conn, "fra", "join", nil)
		stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, streamMethod)
		if err != nil {
			t.Fatal(err)
		}
		_ = stream.SendMsg(&outgoing{head: syd.hello().encode()})
		streamErr := stream.RecvMsg(new(incoming))
		expectAdvice(t, c.release, c.advice, reported.Load(), callErr, streamErr)
		_ = conn.Close()
	}
}

func TestRisingFloorEndsStreamsAndCalls(t *testing.T) {
	t.Parallel()
	var floor atomic.Uint32
	floor.Store(feature.Oldest)
	fra := newTransport(t, Config{Name: "fra", Handler: newRecorder(t), Floor: floor.Load})
	syd := Peer{"syd", listen(t, newTransport(t, Config{Name: "syd", Handler: newRecorder(t), OnCall: answerNothing, Level: feature.Oldest}))}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	_, err := fra.CallPooled(ctx, syd, "region")
	if err := errors.Join(err, fra.SetPeers([]Peer{syd}), fra.WaitUp(ctx, "syd")); err != nil {
		t.Fatal(err)
	}
	floor.Store(feature.Current)
	if _, err := fra.CallPooled(ctx, syd, "region"); !errors.As(err, new(*feature.TooOldError)) {
		t.Errorf("a call on the earlier connection: %v", err)
	}
	if err := fra.WaitDown(ctx, "syd"); err != nil {
		t.Error(err)
	}
}
