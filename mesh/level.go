package mesh

import (
	"cmp"
	"context"
	"fmt"
	"strconv"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/selvedge-db/selvedge/internal/feature"
)

// No stream or call passes between a location and one below its floor (package feature). Each end tells its level in a gRPC header: the
// caller with every request, and the receiver on a stream of calls. 0.4.0 does not send that header. It differs from earlier releases
// in that it sends planetHeader, and accepts a stream of calls.
const levelHeader = "selvedge-level"

func (t *Transport) levelText() string { return strconv.FormatUint(uint64(t.cfg.Level), 10) }

// levelIn reads the values of levelHeader from a peer that is known to be no older than 0.4.0.
func levelIn(values []string) uint32 {
	if len(values) == 0 {
		return feature.Oldest
	}
	level, _ := strconv.ParseUint(values[0], 10, 16) // a malformed one is 0
	return uint32(level)
}

// callerLevel returns the level of the sender of a stream or call, or 0 for a release before 0.4.0.
func callerLevel(ctx context.Context) uint32 {
	if len(metadata.ValueFromIncomingContext(ctx, planetHeader)) == 0 {
		return 0
	}
	return levelIn(metadata.ValueFromIncomingContext(ctx, levelHeader))
}

// checkLevel refuses and reports a peer below the floor. peer is its name, or else its address.
func (t *Transport) checkLevel(peer string, level uint32) error {
	floor := t.cfg.Floor()
	if level >= floor {
		return nil
	}
	err := &feature.TooOldError{Peer: "location " + peer, Level: level, Floor: floor}
	t.cfg.OnTooOld(err)
	return fmt.Errorf("%w: %w", ErrRefused, err)
}

// greetCalls opens a stream of calls, which lasts as long as ctx, and returns the level of the receiver.
func (t *Transport) greetCalls(ctx context.Context, conn *grpc.ClientConn, peer string) (_ *byteStream, level uint32, err error) {
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, callsMethod)
	if err != nil {
		return nil, 0, explain(err)
	}
	s := &byteStream{messages: stream}
	if err = s.receive(); status.Code(err) == codes.Unimplemented {
		return nil, 0, t.checkLevel(peer, 0)
	}
	header, headerErr := stream.Header()
	if err != nil || headerErr != nil {
		return nil, 0, explain(cmp.Or(err, headerErr))
	}
	level = levelIn(header.Get(levelHeader))
	return s, level, t.checkLevel(peer, level)
}

// askLevel precedes a stream or a single call, on which a release before 0.4.0 would act before it could be recognised.
func (t *Transport) askLevel(ctx context.Context, conn *grpc.ClientConn, peer string) (uint32, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s, level, err := t.greetCalls(ctx, conn, peer)
	if s != nil {
		s.current.release()
	}
	return level, err
}

// isUp reports whether there is a stream to a peer, whose level is thereby checked.
func (t *Transport) isUp(peer string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.sessions[peer] != nil
}
