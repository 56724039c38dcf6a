package authentication

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4/jwt"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"
)

const (
	tokenAnswerBytesMax = 1 << 20
	// unknownLife is how long a token is used if nothing says when it expires.
	unknownLife = time.Minute
)

// fetchToken gets this broker's own token. As in Kafka, the token itself says when it expires: servers need not tell.
func fetchToken(config *OAuth, client *http.Client) (*oauth2.Token, error) {
	address, err := url.Parse(config.TokenURL)
	if err != nil {
		return nil, err
	}
	token := &oauth2.Token{}
	if address.Scheme == "file" {
		var content []byte
		content, err = os.ReadFile(address.Path)
		token.AccessToken = string(content)
	} else if token.AccessToken, err = askAsKafka(config, client); errors.Is(err, errRefusedAsKafka) {
		standard := clientcredentials.Config{
			ClientID: config.ClientID, ClientSecret: config.ClientSecret, TokenURL: config.TokenURL, Scopes: strings.Fields(config.Scope),
		}
		token, err = standard.Token(context.WithValue(context.Background(), oauth2.HTTPClient, client))
	}
	if err != nil {
		return nil, err
	}
	if token.AccessToken = strings.TrimSpace(token.AccessToken); token.AccessToken == "" {
		return nil, errors.New("the token is empty")
	}
	var claims jwt.Claims
	signed, err := jwt.ParseSigned(token.AccessToken, signatures)
	switch {
	case err == nil && signed.UnsafeClaimsWithoutVerification(&claims) == nil && claims.Expiry != nil: // the other broker verifies it
		token.Expiry = claims.Expiry.Time()
	case token.Expiry.IsZero():
		token.Expiry = time.Now().Add(unknownLife)
	}
	return token, nil
}

var errRefusedAsKafka = errors.New("the server does not understand the request")

// askAsKafka sends Kafka's request (HttpAccessTokenRetriever). Unlike RFC 6749, it does not escape the secret, and it
// reads JSON whatever the answer's type says. Some servers work only so, and others only by the standard.
func askAsKafka(config *OAuth, client *http.Client) (string, error) {
	form := url.Values{"grant_type": {"client_credentials"}}
	if scope := strings.TrimSpace(config.Scope); scope != "" {
		form.Set("scope", scope)
	}
	request, err := http.NewRequest(http.MethodPost, config.TokenURL, strings.NewReader(form.Encode()))
	if err != nil {
		return "", err
	}
	request.SetBasicAuth(strings.TrimSpace(config.ClientID), strings.TrimSpace(config.ClientSecret))
	request.Header.Set("Accept", "application/json")
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	response, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	if response.StatusCode >= http.StatusInternalServerError {
		return "", &oauth2.RetrieveError{Response: response}
	}
	var answer struct {
		AccessToken string `json:"access_token"`
	}
	err = json.NewDecoder(io.LimitReader(response.Body, tokenAnswerBytesMax)).Decode(&answer)
	if err != nil || response.StatusCode >= http.StatusMultipleChoices || answer.AccessToken == "" {
		return "", errRefusedAsKafka
	}
	return answer.AccessToken, nil
}
