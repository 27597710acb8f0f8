package mesh

import (
	"context"
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// Two installations (planets) can share a mesh key and names of locations, as production and staging may. So each stream and call
// names the planet of its sender. The name is a gRPC header, which is empty while the sender does not know it.
const planetHeader = "selvedge-planet"

// planetID is Config.Planet.
type planetID func() string

func (p planetID) get() string {
	if p == nil {
		return ""
	}
	return p()
}

// requestHeaders adds the planet and the level of a transport to each of its requests.
type requestHeaders struct{ t *Transport }

// GetRequestMetadata implements credentials.PerRPCCredentials.
func (h requestHeaders) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{planetHeader: planetID(h.t.cfg.Planet).get(), levelHeader: h.t.levelText()}, nil
}

// RequireTransportSecurity implements credentials.PerRPCCredentials.
func (requestHeaders) RequireTransportSecurity() bool { return true }

// checkPlanet refuses a sender of another planet. final is false while this location does not know its own.
func (t *Transport) checkPlanet(ctx context.Context) (final bool, err error) {
	theirs, own := metadata.ValueFromIncomingContext(ctx, planetHeader), planetID(t.cfg.Planet).get()
	if len(theirs) == 0 || theirs[0] == "" {
		return true, nil
	}
	if own != "" && own != theirs[0] || own == "" && t.cfg.Foreign != nil && t.cfg.Foreign(theirs[0]) {
		return false, fmt.Errorf("%w: the two locations belong to different planets; correct the address, and give each planet its own mesh key", ErrRefused)
	}
	return own != "", nil
}

// planetStream checks an accepted stream with each message until the result is final: a location listens before it opens its data.
type planetStream struct {
	grpc.ServerStream
	transport *Transport
	checked   bool
}

func (s *planetStream) RecvMsg(m any) error {
	err := s.ServerStream.RecvMsg(m)
	if err == nil && !s.checked {
		s.checked, err = s.transport.checkPlanet(s.Context())
	}
	return err
}
