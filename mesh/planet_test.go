package mesh

import (
	"context"
	"errors"
	"strings"
	"testing"

	"google.golang.org/grpc"
)

func TestAnotherPlanetIsRefused(t *testing.T) {
	t.Parallel()
	answer := func(context.Context, string, string, []byte) ([]byte, error) { return nil, nil }
	for planets, want := range map[[2]string]error{{"a", "a"}: nil, {"", "a"}: nil, {"a", ""}: nil, {"a", "b"}: ErrRefused} {
		fra := newTransport(t, Config{Name: "fra", Handler: newRecorder(t), Planet: func() string { return planets[0] }})
		address := listen(t, newTransport(t, Config{Name: "syd", Handler: newRecorder(t), OnCall: answer, Planet: func() string { return planets[1] }}))
		_, callErr := fra.Call(t.Context(), address, "join", nil)
		conn, err := fra.connect(address)
		if err != nil {
			t.Fatal(err)
		}
		stream, err := conn.NewStream(t.Context(), &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, streamMethod)
		if err != nil {
			t.Fatal(err)
		}
		_ = stream.SendMsg(&outgoing{head: fra.hello().encode()})
		streamErr := stream.RecvMsg(new(incoming))
		if refused := streamErr != nil && strings.Contains(streamErr.Error(), "different planets"); !errors.Is(callErr, want) || refused != (want != nil) {
			t.Errorf("%q: the call gets %v, the stream %v", planets, callErr, streamErr)
		}
		_ = conn.Close()
	}
}
