package mesh

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
)

// SecureSibling runs the TLS handshake between two machines of this location; dialled is true at the client's end. It refuses
// machines of other locations, which must not see the fabrics that they do not hold. It closes conn when it fails.
func (id *Identity) SecureSibling(ctx context.Context, conn net.Conn, dialled bool) (*tls.Conn, error) {
	secured := tls.Server(conn, id.server())
	if dialled {
		secured = tls.Client(conn, id.client())
	}
	if err := secured.HandshakeContext(ctx); err != nil {
		_ = conn.Close() // a cancelled handshake has closed it already
		return nil, err
	}
	if leaf := secured.ConnectionState().PeerCertificates[0]; !certifies(leaf, id.name) {
		return nil, errors.Join(fmt.Errorf("%w: the other end belongs to location %q, not to %s", ErrRefused, leaf.Subject.CommonName, id.name), conn.Close())
	}
	return secured, nil
}

// Endpoint returns the name under which a further replica set of a location takes part in the mesh. It uses the location's certificate.
func Endpoint(location, set string) string { return location + "." + set }

// LocationOf returns the location of a peer.
func LocationOf(endpoint string) string {
	location, _, _ := strings.Cut(endpoint, ".")
	return location
}
