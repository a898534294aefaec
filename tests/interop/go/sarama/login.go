package main

import (
	"github.com/IBM/sarama"
	"github.com/xdg-go/scram"

	"blumfeld/interop/lines"
)

func logIn(config *sarama.Config, login *lines.Login) (err error) {
	config.Net.TLS.Enable = true
	config.Net.TLS.Config, err = login.TLS()
	if err != nil || login.Mechanism == lines.Certificate {
		return err
	}
	config.Net.SASL.Enable = true
	config.Net.SASL.Mechanism = sarama.SASLMechanism(login.Mechanism)
	config.Net.SASL.User, config.Net.SASL.Password = login.Username, login.Password
	config.Net.SASL.TokenProvider = tokens(login.Token)
	hash := scram.SHA256
	if login.Mechanism == sarama.SASLTypeSCRAMSHA512 {
		hash = scram.SHA512
	}
	config.Net.SASL.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &conversation{hash: hash} }
	return nil
}

// tokens provides a fixed OAUTHBEARER token.
type tokens string

func (t tokens) Token() (*sarama.AccessToken, error) {
	return &sarama.AccessToken{Token: string(t)}, nil
}

// conversation implements SCRAM, which sarama does not include.
type conversation struct {
	hash scram.HashGeneratorFcn
	*scram.ClientConversation
}

func (c *conversation) Begin(username, password, authzID string) error {
	client, err := c.hash.NewClient(username, password, authzID)
	if err != nil {
		return err
	}
	c.ClientConversation = client.NewConversation()
	return nil
}
