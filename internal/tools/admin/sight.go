package admin

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/registry"
)

// Sight is how much of the topics a user sees. The metadata of all topics silently leave out those that the user may
// not describe, so a command must look here before it claims that something is safe or absent.
type Sight struct {
	Hidden []string // topics that are on disks or in the ensemble, and that the user may not describe
	doubt  string   // why there may be other such topics; "": there are none
}

// SightRemedy says which user sees all topics.
const SightRemedy = "a user with the right Describe on the cluster and on all topics"

// Whole reports whether the user is proven to see all topics.
func (s Sight) Whole() bool { return len(s.Hidden) == 0 && s.doubt == "" }

// Gap says what the user does not see, or is "".
func (s Sight) Gap() string {
	if len(s.Hidden) > 0 {
		return "this user may not describe the topic" + Plural(len(s.Hidden)) + " " + Some(s.Hidden)
	}
	return s.doubt
}

// Require returns an error unless the sight is whole. question is what the caller cannot answer then.
func (s Sight) Require(question string) error {
	if s.Whole() {
		return nil
	}
	return fmt.Errorf("it is not known %s, because %s; use %s", question, s.Gap(), SightRemedy)
}

// ReadSight finds out from the brokers whether the state has all topics. stored are topics that are on their disks.
//
// An authorizer treats all names alike that match the same access control lists. So a user sees all topics who may
// describe one name for each pattern in the lists, and one name that matches none.
func (s *ClusterState) ReadSight(ctx context.Context, client *Client, stored []string) Sight {
	samples, err := sampleNames(ctx, client)
	if errors.Is(err, kerr.SecurityDisabled) {
		return Sight{}
	}
	denied, unasked := s.denied(ctx, client, slices.Concat(stored, samples))
	var sight Sight
	switch {
	case unasked != nil:
		sight.doubt = "the brokers do not say whether this user may describe all topics (" + unasked.Error() + ")"
	case len(denied) > 0, errors.Is(err, kerr.ClusterAuthorizationFailed):
		sight.doubt = "there may be topics that this user may not describe"
	case err != nil:
		sight.doubt = "the brokers do not say whether this user may describe all topics (" + err.Error() + ")"
	}
	stored = slices.Sorted(slices.Values(stored))
	sight.Hidden = slices.DeleteFunc(denied, func(name string) bool {
		_, found := slices.BinarySearch(stored, name)
		return !found
	})
	return sight
}

// SightByEnsemble is like ReadSight with the ensemble's list of topics, which leaves no doubt.
func (s *ClusterState) SightByEnsemble(ctx context.Context, client *Client, znodes *registry.Registry) (Sight, error) {
	names, err := znodes.Topics(ctx, false)
	if err != nil {
		return Sight{}, err
	}
	hidden, err := s.denied(ctx, client, names)
	return Sight{Hidden: hidden}, err
}

// denied returns those of some names that the user may not describe, whether a topic has them or not. They are sorted.
func (s *ClusterState) denied(ctx context.Context, client *Client, names []string) (denied []string, err error) {
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == "" || s.Topic(name) != nil })
	if len(names) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*BrokerTimeout)
	defer cancel()
	found, err := findTopics(ctx, client, names)
	for i := range found {
		if found[i].ErrorCode == kerr.TopicAuthorizationFailed.Code {
			denied = append(denied, *found[i].Topic)
		}
	}
	slices.Sort(denied)
	return denied, err
}

// sampleNames returns a name for each pattern of topics in the access control lists, and one that matches none.
func sampleNames(ctx context.Context, client *Client) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, BrokerTimeout)
	defer cancel()
	response, err := askAny(ctx, func(ctx context.Context) (*kmsg.DescribeACLsResponse, error) {
		request := kmsg.NewPtrDescribeACLsRequest()
		request.ResourceType, request.ResourcePatternType = kmsg.ACLResourceTypeTopic, kmsg.ACLResourcePatternTypeAny
		request.Operation, request.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
		return request.RequestWith(ctx, client.Requests)
	})
	if err != nil {
		return nil, err
	}
	if err := RefusedCode(response.ErrorCode, response.ErrorMessage); err != nil {
		return nil, err
	}
	unused := rand.Text()
	names := []string{unused}
	for _, resource := range response.Resources {
		if resource.ResourcePatternType == kmsg.ACLResourcePatternTypePrefixed {
			names = append(names, resource.ResourceName+unused)
		} else if resource.ResourceName != "*" {
			names = append(names, resource.ResourceName)
		}
	}
	return names, nil
}

// MayHide reports whether a topic that the state lacks can exist all the same. The topic must be on a disk.
func (s *ClusterState) MayHide(topic string) bool {
	_, hidden := slices.BinarySearch(s.Sight.Hidden, topic)
	return hidden || s.Topic(topic) == nil && len(s.Sight.Hidden) == 0 && s.Sight.doubt != ""
}

// GroupsGap says why the brokers may leave groups out of their lists, or is "". They list all groups for a user who may
// describe the cluster.
func GroupsGap(ctx context.Context, client *Client) string {
	if _, err := sampleNames(ctx, client); errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return "there may be groups that this user may not describe"
	}
	return ""
}
