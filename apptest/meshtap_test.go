package apptest

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/binary"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/klauspost/compress/s2"
)

// meshTap relays the connections between the locations of a test and records their plain text. It issues the locations'
// certificates, so it can terminate TLS.
type meshTap struct {
	t            *testing.T
	certificates map[string]tls.Certificate
	authorities  *x509.CertPool
	relays       sync.WaitGroup

	mu           sync.Mutex
	isolated     []string              // the locations that are cut off from the others
	connections  map[net.Conn][]string // the two locations of each
	traffic      map[string][]byte     // what each location sent or received
	decompressed []byte                // the frames that travelled compressed
}

// newMeshTap writes NAME.pem with the certificate and key of each location, and authorities.pem. Call it before starting the
// locations, so that they end first.
func newMeshTap(t *testing.T, folder string, locations []string) *meshTap {
	tap := &meshTap{t: t, certificates: map[string]tls.Certificate{}, authorities: x509.NewCertPool(),
		connections: map[net.Conn][]string{}, traffic: map[string][]byte{}}
	t.Cleanup(tap.relays.Wait)
	var authorities []byte
	for _, name := range locations {
		public, private, err := ed25519.GenerateKey(rand.Reader)
		must(t, err)
		template := &x509.Certificate{Subject: pkix.Name{CommonName: name}, DNSNames: []string{name},
			NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0)}
		der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
		must(t, err)
		key, err := x509.MarshalPKCS8PrivateKey(private)
		must(t, err)
		text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
		authorities = append(authorities, text...)
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
		must(t, os.WriteFile(filepath.Join(folder, name+".pem"), text, 0o600))
		tap.certificates[name] = tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private}
	}
	tap.authorities.AppendCertsFromPEM(authorities)
	must(t, os.WriteFile(filepath.Join(folder, "authorities.pem"), authorities, 0o600))
	return tap
}

func (tap *meshTap) tlsConfig(location, server string) *tls.Config {
	return &tls.Config{Certificates: []tls.Certificate{tap.certificates[location]}, ServerName: server, NextProtos: []string{"h2"},
		RootCAs: tap.authorities, ClientCAs: tap.authorities, ClientAuth: tls.RequireAndVerifyClientCert}
}

// listen relays to the mesh port of a location, and returns the address that the location must advertise.
func (tap *meshTap) listen(location string, port int) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(tap.t, err)
	tap.t.Cleanup(func() { _ = listener.Close() })
	tap.relays.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			tap.relays.Go(func() { tap.relay(tls.Server(conn, tap.tlsConfig(location, "")), location, port) })
		}
	})
	return listener.Addr().String()
}

func (tap *meshTap) relay(caller *tls.Conn, to string, port int) {
	defer func() { _ = caller.Close() }()
	if caller.Handshake() != nil {
		return
	}
	from := caller.ConnectionState().PeerCertificates[0].Subject.CommonName
	endpoints := []string{from, to}
	if !tap.admit(caller.NetConn(), endpoints) {
		return
	}
	server, err := tls.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", port), tap.tlsConfig(from, to))
	if err != nil {
		return
	}
	defer func() { _ = server.Close() }()
	tap.relays.Go(func() {
		tap.copyFrames(caller, server, endpoints)
		_ = caller.Close()
	})
	const prefaceBytes = 24
	if _, err := io.CopyN(server, caller, prefaceBytes); err == nil {
		tap.copyFrames(server, caller, endpoints)
	}
}

func (tap *meshTap) admit(conn net.Conn, endpoints []string) bool {
	tap.mu.Lock()
	defer tap.mu.Unlock()
	tap.connections[conn] = endpoints
	return !tap.crossesCut(endpoints)
}

// isolate cuts all links of a location until heal is called.
func (tap *meshTap) isolate(locations ...string) {
	tap.mu.Lock()
	defer tap.mu.Unlock()
	tap.isolated = locations
	for conn, endpoints := range tap.connections {
		if tap.crossesCut(endpoints) {
			_ = conn.Close()
			delete(tap.connections, conn)
		}
	}
}

func (tap *meshTap) crossesCut(endpoints []string) bool {
	return slices.Contains(tap.isolated, endpoints[0]) != slices.Contains(tap.isolated, endpoints[1])
}

func (tap *meshTap) heal() { tap.isolate() }

// tappedStream is one direction of a gRPC stream or call.
type tappedStream struct {
	pending []byte    // an incomplete gRPC message
	greeted bool      // the first message, which is a greeting or a whole call, has passed
	partial [2][]byte // the incomplete mesh frame of each class
}

// copyFrames copies HTTP/2 frames until a connection fails. It records each gRPC message before the receiver has it.
func (tap *meshTap) copyFrames(to io.Writer, from io.Reader, endpoints []string) {
	const headerBytes, dataFrame, prefixBytes = 9, 0, 5
	streams := map[uint32]tappedStream{}
	for {
		frame := make([]byte, headerBytes)
		if _, err := io.ReadFull(from, frame); err != nil {
			return
		}
		length, kind, id := binary.BigEndian.Uint32(frame)>>8, frame[3], binary.BigEndian.Uint32(frame[5:])
		frame = append(frame, make([]byte, length)...)
		if _, err := io.ReadFull(from, frame[headerBytes:]); err != nil {
			return
		}
		if kind == dataFrame {
			s := streams[id]
			for s.pending = append(s.pending, frame[headerBytes:]...); len(s.pending) >= prefixBytes; {
				end := prefixBytes + int(binary.BigEndian.Uint32(s.pending[1:]))
				if end > len(s.pending) {
					break
				}
				tap.decode(&s, s.pending[prefixBytes:end], endpoints)
				s.pending = s.pending[end:]
			}
			streams[id] = s
		}
		if _, err := to.Write(frame); err != nil {
			return
		}
	}
}

// decode records a message in the format of mesh/frame.go.
func (tap *meshTap) decode(s *tappedStream, message []byte, endpoints []string) {
	const kindData, flagClass, flagCompressed, flagFirst, flagLast = 4, 1, 2, 4, 8
	if !s.greeted || message[0] != kindData {
		s.greeted = true
		tap.record(message, false, endpoints)
		return
	}
	flags, part := message[1], message[2:]
	body := &s.partial[flags&flagClass]
	if flags&flagFirst != 0 {
		_, totalBytes := binary.Uvarint(part)
		nameLength, lengthBytes := binary.Uvarint(part[totalBytes:])
		*body, part = nil, part[totalBytes+lengthBytes+int(nameLength):]
	}
	*body = append(*body, part...)
	if flags&flagLast != 0 {
		tap.record(*body, flags&flagCompressed != 0, endpoints)
	}
}

func (tap *meshTap) record(body []byte, compressed bool, endpoints []string) {
	tap.mu.Lock()
	defer tap.mu.Unlock()
	if compressed {
		var err error
		if body, err = s2.Decode(nil, body); err != nil {
			tap.t.Errorf("decompress a frame between %v: %v", endpoints, err)
		}
		tap.decompressed = append(tap.decompressed, body...)
	}
	for _, location := range endpoints {
		tap.traffic[location] = append(tap.traffic[location], body...)
	}
}

// find returns the surroundings of a text in the traffic of a location, or "".
func (tap *meshTap) find(location, text string) string {
	tap.mu.Lock()
	defer tap.mu.Unlock()
	const margin = 200
	traffic := tap.traffic[location]
	i := bytes.Index(traffic, []byte(text))
	if i < 0 {
		return ""
	}
	return string(traffic[max(0, i-margin):min(len(traffic), i+margin)])
}

func (tap *meshTap) sawCompressed(text string) bool {
	tap.mu.Lock()
	defer tap.mu.Unlock()
	return bytes.Contains(tap.decompressed, []byte(text))
}
