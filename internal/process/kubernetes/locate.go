package kubernetes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
)

// ErrPending means that a load balancer has no address yet.
var ErrPending = errors.New("its load balancer has no address yet")

type node struct {
	Metadata struct{ Labels map[string]string }
	Status   struct {
		Addresses []struct{ Type, Address string }
	}
}

type service struct {
	Spec struct {
		Type  string
		Ports []struct{ Port, NodePort int }
	}
	Status struct {
		LoadBalancer struct {
			Ingress []struct{ IP, Hostname string }
		}
	}
}

// Label returns the value of a label that a node must have.
func (a *API) Label(ctx context.Context, nodeName, label string) (string, error) {
	var n node
	if err := a.get(ctx, "nodes/"+nodeName, &n); err != nil {
		return "", err
	}
	if n.Metadata.Labels[label] == "" {
		return "", fmt.Errorf("the node %s has no label %s", nodeName, label)
	}
	return n.Metadata.Labels[label], nil
}

// Address returns the host and port at which clients outside reach a Service, whose pod is on a node. host
// replaces the address of the load balancer or the node, unless it is empty.
func (a *API) Address(ctx context.Context, serviceName, nodeName, host string) (string, error) {
	var s service
	err := a.get(ctx, "namespaces/"+a.namespace+"/services/"+serviceName, &s)
	if err != nil {
		return "", err
	}
	if len(s.Spec.Ports) != 1 {
		return "", fmt.Errorf("the Service %s has %d ports instead of one", serviceName, len(s.Spec.Ports))
	}
	port := s.Spec.Ports[0].Port
	switch s.Spec.Type {
	case "LoadBalancer":
		for _, ingress := range s.Status.LoadBalancer.Ingress {
			host = cmp.Or(host, ingress.Hostname, ingress.IP)
		}
		if host == "" {
			return "", fmt.Errorf("the Service %s: %w", serviceName, ErrPending)
		}
	case "NodePort":
		port = s.Spec.Ports[0].NodePort
		if host == "" {
			host, err = a.nodeAddress(ctx, nodeName)
		}
	default:
		err = fmt.Errorf("the Service %s has the type %s, which clients outside cannot reach", serviceName, s.Spec.Type)
	}
	if err != nil {
		return "", err
	}
	return net.JoinHostPort(host, strconv.Itoa(port)), nil
}

// nodeAddress prefers the addresses that are meant for clients outside.
func (a *API) nodeAddress(ctx context.Context, nodeName string) (string, error) {
	var n node
	if err := a.get(ctx, "nodes/"+nodeName, &n); err != nil {
		return "", err
	}
	for _, kind := range []string{"ExternalDNS", "ExternalIP", "InternalIP"} {
		for _, address := range n.Status.Addresses {
			if address.Type == kind && address.Address != "" {
				return address.Address, nil
			}
		}
	}
	return "", fmt.Errorf("the node %s has no address", nodeName)
}
