package api

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/sha512"
	"hash"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/xdg-go/scram"

	"understudy/internal/security/authentication"
	"understudy/internal/streaming/access"
	"understudy/internal/streaming/quota"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/wire"
)

// DescribeUserScramCredentials and AlterUserScramCredentials (keys 50 and 51), version 0 (KIP-554).
// A user's keys are part of the user's configuration in ZooKeeper, in Kafka's format:
//
//	SCRAM-SHA-256: salt=…,stored_key=…,server_key=…,iterations=4096

// userHandlers read and change the credentials of SCRAM users.
type userHandlers struct {
	*node
	active func() bool // whether this broker is the controller
}

func (h *userHandlers) describeUsersAPI() api {
	return api{key: 50, max: 0, administer: h.handleDescribeUsers, needs: onCluster(access.Describe)}
}
func (h *userHandlers) alterUsersAPI() api {
	return api{key: 51, max: 0, administer: h.handleAlterUsers, controller: true, needs: onCluster(access.Alter), refuse: refuseAlterUsers}
}

// mechanisms has the SCRAM mechanisms by their number in Kafka's protocol (ScramMechanism).
var mechanisms = map[int8]string{1: authentication.ScramSHA256, 2: authentication.ScramSHA512}

const (
	iterationsMin  = 4096
	iterationsMax  = 16384
	saltedKeyBytes = 64 // the longest salted password, a SHA-512 hash
)

func (h *userHandlers) handleDescribeUsers(request *wire.Request, store Store) {
	body := request.Body.(*kmsg.DescribeUserSCRAMCredentialsRequest)
	response := respond[*kmsg.DescribeUserSCRAMCredentialsResponse](request)
	response.ErrorMessage = new(string) // Kafka's default is not null
	defer request.Reply(response)
	ctx, cancel := h.storeContext()
	defer cancel()
	var names []string
	for _, user := range body.Users {
		names = append(names, user.Name)
	}
	if len(body.Users) == 0 { // all: Java's client sends an empty list
		var err error
		if names, err = store.Users(ctx); err != nil {
			response.ErrorCode, response.ErrorMessage = h.code(err), refusal.Message(err)
			return
		}
	}
	times := map[string]int{}
	for _, name := range names {
		times[name]++
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		if times[name] > 1 && name != "" {
			response.Results = append(response.Results, userWithError(name,
				refusal.New(kerr.DuplicateResource, "Cannot describe SCRAM credentials for the same user twice in a single request: %s", name)))
			continue
		}
		if result, listed := h.describe(ctx, store, name); listed || body.Users != nil {
			response.Results = append(response.Results, result)
		}
	}
}

func userWithError(name string, err error) kmsg.DescribeUserSCRAMCredentialsResponseResult {
	result := kmsg.DescribeUserSCRAMCredentialsResponseResult{User: name, ErrorCode: refusal.Code(err), ErrorMessage: refusal.Message(err)}
	return result
}

// describe returns the mechanisms for which a user has keys. listed is false if there are none.
func (h *userHandlers) describe(ctx context.Context, store Store, name string) (result kmsg.DescribeUserSCRAMCredentialsResponseResult, listed bool) {
	if name == "" {
		return userWithError(name, refusal.New(kerr.ResourceNotFound, "Username must not be empty")), false
	}
	result = kmsg.NewDescribeUserSCRAMCredentialsResponseResult()
	result.User, result.ErrorMessage = name, new(string)
	config, err := store.ClientConfig(ctx, quota.Names{quota.UserType: &name})
	for number := int8(1); err == nil && number <= int8(len(mechanisms)); number++ {
		if value, found := config[mechanisms[number]]; found {
			keys, _ := authentication.DecodeKeys(value)
			info := kmsg.DescribeUserSCRAMCredentialsResponseResultCredentialInfo{Mechanism: number, Iterations: int32(keys.Iters)}
			result.CredentialInfos = append(result.CredentialInfos, info)
		}
	}
	if err == nil && len(result.CredentialInfos) == 0 {
		err = refusal.New(kerr.ResourceNotFound, "Attempt to describe a user credential that does not exist: %s", name)
	}
	if err != nil {
		return userWithError(name, err), false
	}
	return result, len(result.CredentialInfos) > 0
}

// refuseAlterUsers returns the same error for each user of the request. Kafka has no text for it.
func refuseAlterUsers(request *wire.Request, err error) {
	body := request.Body.(*kmsg.AlterUserSCRAMCredentialsRequest)
	response := respond[*kmsg.AlterUserSCRAMCredentialsResponse](request)
	for _, name := range usersOf(body) {
		result := kmsg.AlterUserSCRAMCredentialsResponseResult{User: name, ErrorCode: refusal.Code(err)}
		response.Results = append(response.Results, result)
	}
	request.Reply(response)
}

// usersOf returns the users that a request names, each once.
func usersOf(body *kmsg.AlterUserSCRAMCredentialsRequest) (names []string) {
	seen := map[string]bool{}
	add := func(name string) {
		if !seen[name] {
			seen[name], names = true, append(names, name)
		}
	}
	for _, upsertion := range body.Upsertions {
		add(upsertion.Name)
	}
	for _, deletion := range body.Deletions {
		add(deletion.Name)
	}
	return names
}

func (h *userHandlers) handleAlterUsers(request *wire.Request, store Store) {
	if !h.active() {
		refuseAlterUsers(request, kerr.NotController)
		return
	}
	body := request.Body.(*kmsg.AlterUserSCRAMCredentialsRequest)
	response := respond[*kmsg.AlterUserSCRAMCredentialsResponse](request)
	for _, name := range usersOf(body) {
		result := kmsg.AlterUserSCRAMCredentialsResponseResult{User: name, ErrorMessage: new(string)}
		err := h.alter(store, name, body)
		h.auditUser(request, err, name, body)
		if err != nil {
			result.ErrorCode, result.ErrorMessage = h.code(err), refusal.Message(err)
		}
		response.Results = append(response.Results, result)
	}
	request.Reply(response)
}

func (h *userHandlers) auditUser(request *wire.Request, err error, name string, body *kmsg.AlterUserSCRAMCredentialsRequest) {
	for _, d := range body.Deletions {
		if d.Name == name {
			h.audit(request, err, "delete password", "name", name, "mechanism", mechanisms[d.Mechanism])
		}
	}
	for i := range body.Upsertions {
		if u := &body.Upsertions[i]; u.Name == name {
			h.audit(request, err, "set password", "name", name, "mechanism", mechanisms[u.Mechanism])
		}
	}
}

// alter carries out all alterations of a user, or none.
func (h *userHandlers) alter(store Store, name string, body *kmsg.AlterUserSCRAMCredentialsRequest) error {
	if err := checkUser(name, body); err != nil {
		return err
	}
	ctx, cancel := h.storeContext()
	defer cancel()
	return store.AlterClientConfig(ctx, quota.Names{quota.UserType: &name}, false, func(config map[string]string) (map[string]string, error) {
		for _, d := range body.Deletions {
			if d.Name != name {
				continue
			}
			if _, found := config[mechanisms[d.Mechanism]]; !found {
				return nil, refusal.New(kerr.ResourceNotFound, "Attempt to delete a user credential that does not exist")
			}
			delete(config, mechanisms[d.Mechanism])
		}
		for i := range body.Upsertions {
			if body.Upsertions[i].Name == name {
				upsert(config, &body.Upsertions[i])
			}
		}
		return config, nil
	})
}

// checkUser returns what is wrong with the alterations of a user, in the order of Kafka's checks
// (ZkAdminManager.alterUserScramCredentials).
func checkUser(name string, body *kmsg.AlterUserSCRAMCredentialsRequest) error {
	if name == "" {
		return refusal.New(kerr.UnacceptableCredential, "Username must not be empty")
	}
	times := map[int8]int{}
	for _, d := range body.Deletions {
		if d.Name == name {
			times[d.Mechanism]++
		}
	}
	for i := range body.Upsertions {
		u := &body.Upsertions[i]
		if u.Name != name {
			continue
		}
		times[u.Mechanism]++
		switch {
		case mechanisms[u.Mechanism] == "": // see below
		case u.Iterations < iterationsMin:
			return refusal.New(kerr.UnacceptableCredential, "Too few iterations")
		case u.Iterations > iterationsMax:
			return refusal.New(kerr.UnacceptableCredential, "Too many iterations")
		case len(u.SaltedPassword) == 0 || len(u.SaltedPassword) > saltedKeyBytes || len(u.Salt) == 0:
			return refusal.New(kerr.UnacceptableCredential, "Invalid salt or salted password")
		}
	}
	twice := false
	for mechanism, count := range times {
		if mechanisms[mechanism] == "" {
			return refusal.New(kerr.UnsupportedSaslMechanism, "Unknown SCRAM mechanism")
		}
		twice = twice || count > 1
	}
	if twice {
		return refusal.New(kerr.DuplicateResource, "A user credential cannot be altered twice in the same request")
	}
	return nil
}

// upsert puts the keys that follow from a salted password into a user's configuration.
func upsert(config map[string]string, u *kmsg.AlterUserSCRAMCredentialsRequestUpsertion) {
	mechanism := mechanisms[u.Mechanism]
	newHash := map[string]func() hash.Hash{authentication.ScramSHA256: sha256.New, authentication.ScramSHA512: sha512.New}[mechanism]
	keyed := func(text string) []byte {
		mac := hmac.New(newHash, u.SaltedPassword)
		mac.Write([]byte(text))
		return mac.Sum(nil)
	}
	stored := newHash()
	stored.Write(keyed("Client Key"))
	config[mechanism] = authentication.EncodeKeys(authentication.SCRAMKeys{
		KeyFactors: scram.KeyFactors{Salt: string(u.Salt), Iters: int(u.Iterations)}, StoredKey: stored.Sum(nil), ServerKey: keyed("Server Key"),
	})
}
