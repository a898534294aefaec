package lines

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"os"
)

// Certificate is the pseudo-mechanism for mTLS without SASL.
const Certificate = "certificate"

// Login holds the client's credentials.
type Login struct {
	Mechanism string `json:"mechanism"`
	Username  string `json:"username"`
	Password  string `json:"password"`
	Token     string `json:"token"`
	Authority string `json:"authority"`
	Own       string `json:"own"`
}

// ReadLogin returns nil if no credentials are configured.
func ReadLogin() (*Login, error) {
	text := os.Getenv("INTEROP_LOGIN")
	if text == "" {
		return nil, nil
	}
	login := &Login{}
	return login, json.Unmarshal([]byte(text), login)
}

// TLS returns the TLS config, which every login uses.
func (l *Login) TLS() (*tls.Config, error) {
	pem, err := os.ReadFile(l.Authority)
	if err != nil {
		return nil, err
	}
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	if !config.RootCAs.AppendCertsFromPEM(pem) {
		return nil, errors.New("no certificate in " + l.Authority)
	}
	if l.Mechanism == Certificate {
		own, err := tls.LoadX509KeyPair(l.Own, l.Own)
		if err != nil {
			return nil, err
		}
		config.Certificates = []tls.Certificate{own}
	}
	return config, nil
}
