package main

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"io"
	"math/big"
	"net"
	"net/http"
	"path"
	"sync"
	"time"

	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
)

var authority = sync.OnceValue(func() tls.Certificate { return must(tls.LoadX509KeyPair(*pki+"/ca.crt", *pki+"/ca.key")) })

// certificate returns an ECDSA key and its certificate, as kubelet has them.
func certificate(user, group string) []byte {
	ca, key := authority(), must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	form := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), NotBefore: ca.Leaf.NotBefore, NotAfter: ca.Leaf.NotAfter,
		Subject: pkix.Name{CommonName: user, Organization: []string{group}},
	}
	signed := must(x509.CreateCertificate(rand.Reader, form, ca.Leaf, &key.PublicKey, ca.PrivateKey))
	return append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: signed}),
		pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: must(x509.MarshalECPrivateKey(key))})...)
}

// connect returns a client with its own transport, as a process has. Clients with the same number share a source
// address, as a node and its pods do.
func connect(user, group string, number int, timeout time.Duration) *kubernetes.Clientset {
	host, identity := number%*hosts, certificate(user, group)
	source := &net.TCPAddr{IP: net.IPv4(10, 30, byte(host/250), byte(host%250+1))}
	// The times are client-go's defaults.
	dialer := net.Dialer{Timeout: 30 * time.Second, KeepAlive: 30 * time.Second, LocalAddr: source}
	return must(kubernetes.NewForConfig(&rest.Config{
		Host: *server, QPS: -1, Timeout: timeout,
		ContentConfig:   rest.ContentConfig{ContentType: "application/vnd.kubernetes.protobuf"},
		TLSClientConfig: rest.TLSClientConfig{CAFile: *pki + "/ca.crt", CertData: identity, KeyData: identity},
		WrapTransport:   func(next http.RoundTripper) http.RoundTripper { return transport{next, user} },
		Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			opened, err := dialer.DialContext(ctx, network, address)
			if err != nil {
				report("dial-failed", user, err)
				return nil, err
			}
			report("connected", user)
			return &connection{Conn: opened, user: user}, nil
		},
	}))
}

// A connection reports when the other side ends it.
type connection struct {
	net.Conn
	user  string
	ended sync.Once
}

func (c *connection) Read(buffer []byte) (int, error) {
	length, err := c.Conn.Read(buffer)
	return length, c.check(err)
}

func (c *connection) Write(buffer []byte) (int, error) {
	length, err := c.Conn.Write(buffer)
	return length, c.check(err)
}

func (c *connection) check(err error) error {
	if err != nil && !errors.Is(err, net.ErrClosed) {
		c.ended.Do(func() { report("reset", c.user, err) })
	}
	return err
}

// A transport reports the lists and watches of informers, and the renewals of leases.
type transport struct {
	next http.RoundTripper
	user string
}

func (t transport) RoundTrip(request *http.Request) (*http.Response, error) {
	answer, err := t.next.RoundTrip(request)
	query := request.URL.Query()
	subject := path.Join(t.user, path.Base(request.URL.Path), query.Get("fieldSelector"))
	switch {
	case err != nil:
		report("error", subject, err)
	case answer.StatusCode != http.StatusOK:
		report("error", subject, answer.Status)
	case request.Method == http.MethodPut:
		report("renewed", t.user)
	case query.Has("watch"):
		report("watching", subject)
		answer.Body = watchBody{answer.Body, sync.OnceFunc(func() { report("watch-ended", subject) })}
	case query.Has("resourceVersion"):
		report("listed", subject)
	}
	return answer, err
}

type watchBody struct {
	io.ReadCloser
	closed func()
}

func (b watchBody) Close() error {
	b.closed()
	return b.ReadCloser.Close()
}
