package registry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/access"
)

// Delegation tokens (ZkData: DelegationTokenInfoZNode). Brokers keep them in memory, and
// read a token again when a change names it.
const (
	pathTokens       = "/delegation_token/tokens"
	pathTokenChanges = "/delegation_token/token_changes"
)

type tokenDocument struct {
	Version   int      `json:"version"`
	Owner     string   `json:"owner"`
	Requester string   `json:"tokenRequester,omitempty"` // since version 3
	Renewers  []string `json:"renewers"`
	IssueMs   int64    `json:"issueTimestamp"`
	MaxMs     int64    `json:"maxTimestamp"`
	ExpiryMs  int64    `json:"expiryTimestamp"`
	ID        string   `json:"tokenId"`
}

func encodeToken(t *access.Token) []byte {
	text := func(p access.Principal) string { name := p.String(); return EntityNode(&name) }
	document := tokenDocument{
		Version: 1, Owner: text(t.Owner), Renewers: []string{},
		IssueMs: t.IssueMs, MaxMs: t.MaxMs, ExpiryMs: t.ExpiryMs, ID: t.ID,
	}
	if t.Requester != t.Owner { // interbroker.TokenOfOtherOwner
		document.Version, document.Requester = 3, text(t.Requester)
	}
	for _, renewer := range t.Renewers {
		document.Renewers = append(document.Renewers, text(renewer))
	}
	return mustMarshal(document)
}

func decodeToken(path string, data []byte) (access.Token, error) {
	var document tokenDocument
	err := json.Unmarshal(data, &document)
	principal := func(text string) access.Principal {
		name, failure := url.QueryUnescape(text)
		kind, name, found := strings.Cut(name, ":")
		if failure != nil || !found {
			err = errors.Join(err, fmt.Errorf("%q is no principal", text))
		}
		return access.Principal{Type: kind, Name: name}
	}
	token := access.Token{ID: document.ID, Owner: principal(document.Owner), IssueMs: document.IssueMs, MaxMs: document.MaxMs, ExpiryMs: document.ExpiryMs}
	token.Requester = token.Owner
	if document.Version >= 3 {
		token.Requester = principal(document.Requester)
	}
	for _, renewer := range document.Renewers {
		token.Renewers = append(token.Renewers, principal(renewer))
	}
	if err != nil {
		return access.Token{}, malformed(path, data, err)
	}
	return token, nil
}

// EnsureTokenPaths creates the parent znodes of delegation tokens, if they are missing.
func (r *Registry) EnsureTokenPaths(ctx context.Context) error {
	return r.ensure(ctx, []string{"/delegation_token", pathTokens, pathTokenChanges})
}

// tokenPath escapes the id, because it may come from a client.
func tokenPath(id string) string { return pathTokens + "/" + url.QueryEscape(id) }

// Token returns the delegation token with an id. The error is ErrNoNode if there is none.
func (r *Registry) Token(ctx context.Context, id string) (access.Token, error) {
	path := tokenPath(id)
	result := r.Execute(ctx, nil, []Op{{Kind: OpGet, Path: path}})[0]
	if result.Err != nil {
		return access.Token{}, fmt.Errorf("read %s: %w", path, result.Err)
	}
	return decodeToken(path, result.Data)
}

// TokenIDs lists the ids of all delegation tokens.
func (r *Registry) TokenIDs(ctx context.Context) ([]string, error) {
	listing := r.Execute(ctx, nil, []Op{{Kind: OpChildren, Path: pathTokens}})[0]
	if listing.Err != nil {
		return nil, fmt.Errorf("list %s: %w", pathTokens, listing.Err)
	}
	return listing.Children, nil
}

// Tokens returns all delegation tokens. Malformed ones are logged, and left out.
func (r *Registry) Tokens(ctx context.Context) ([]access.Token, error) {
	nodes, err := r.contents(ctx, pathTokens, false)
	if err != nil {
		return nil, err
	}
	var tokens []access.Token
	for _, node := range nodes {
		if token, err := decodeToken(node.path, node.Data); err == nil {
			tokens = append(tokens, token)
		} else {
			r.logger.Warn("ignoring an unreadable delegation token", "error", err)
		}
	}
	return tokens, nil
}

// CreateToken stores a new delegation token, and notifies all brokers.
func (r *Registry) CreateToken(ctx context.Context, token *access.Token) error {
	return r.changeToken(ctx, token.ID, func(*OpResult) (content, error) { return content{data: encodeToken(token)}, nil })
}

// AlterToken changes a delegation token, or deletes it unless edit keeps it, and notifies all brokers. The error is
// DELEGATION_TOKEN_NOT_FOUND if there is none. edit runs again if another writer was faster.
func (r *Registry) AlterToken(ctx context.Context, id string, edit func(*access.Token) (keep bool, err error)) error {
	return r.changeToken(ctx, id, func(read *OpResult) (content, error) {
		if read.Err != nil {
			return content{}, kerr.DelegationTokenNotFound
		}
		token, err := decodeToken(tokenPath(id), read.Data)
		if err != nil {
			return content{}, err
		}
		keep, err := edit(&token)
		return content{encodeToken(&token), !keep}, err
	})
}

func (r *Registry) changeToken(ctx context.Context, id string, edit func(*OpResult) (content, error)) error {
	notification := zkclient.CreateSequential(pathTokenChanges+"/token_change_", []byte(id))
	return r.apply(ctx, &change{path: tokenPath(id), generation: pathTokens, notification: notification, edit: edit})
}

// TokenChanges returns a follower of the changes of tokens. Run's goroutine calls handle with a token's id, which is
// empty if any token may have changed.
func (r *Registry) TokenChanges(handle func(id string)) *Changes {
	decode := func(id []byte) (string, error) { return "/" + string(id), nil }
	return r.changes(pathTokenChanges, decode, func(_, id string) { handle(id) })
}

// DeleteTokenChanges deletes the notifications that all brokers have had time to read.
func (r *Registry) DeleteTokenChanges(ctx context.Context) error {
	changes, err := r.contents(ctx, pathTokenChanges, false)
	r.deleteOld(ctx, changes)
	return err
}
