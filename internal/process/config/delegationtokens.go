package config

import (
	"cmp"
	"time"
)

// DelegationTokens configures the tokens with which clients can log in instead of their owner.
type DelegationTokens struct {
	SecretKey     string        // the passwords follow from it; "": there are no tokens
	MaxLifetime   time.Duration // after which a token cannot be renewed
	Expiry        time.Duration // after which it has to be renewed
	CheckInterval time.Duration // how often expired tokens are deleted
}

func (s *settings) delegationTokens(b *Broker) {
	b.DelegationTokens = DelegationTokens{
		SecretKey:     cmp.Or(s.str("delegation.token.secret.key"), s.str("delegation.token.master.key")),
		MaxLifetime:   s.ms("delegation.token.max.lifetime.ms"),
		Expiry:        s.ms("delegation.token.expiry.time.ms"),
		CheckInterval: s.ms("delegation.token.expiry.check.interval.ms"),
	}
}
