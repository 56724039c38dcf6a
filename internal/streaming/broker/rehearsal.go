package broker

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"syscall"
	"time"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/platform/port"
	"understudy/internal/process/config"
	"understudy/internal/streaming/broker/registration"
	"understudy/internal/streaming/broker/zkmode"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/serviceaddress"
	"understudy/internal/streaming/standby"
	"understudy/internal/streaming/tiering/archive"
)

// rehearsalWait is how long a rehearsal waits for a connection to the ensemble.
const rehearsalWait = 3 * time.Second

// Rehearse returns the errors with which a broker would refuse to start on this machine, as this user. It runs the
// checks of the start itself, changes nothing, and continues after a refusal. If a broker runs in the log directories,
// the answer is for the time when that broker has stopped.
//
// unanswered is the error of an ensemble that has not answered in time. The refusals that depend on it are missing then.
func Rehearse(ctx context.Context, settings *config.Broker) (refusals []error, unanswered error) {
	impatient := *settings
	impatient.ZooKeeperConnectionTimeout = rehearsalWait
	b := newBroker(Config{Broker: &impatient}, func(b *Broker) Surroundings {
		outside := b.serverSurroundings()
		outside.AwaitNames = nil
		return outside
	})
	defer b.stop()
	logs := commitlog.Rehearse(b.config.LogDirs, b.id)
	errs := slices.Concat(b.rehearsePorts(logs.InUse), []error{b.startAuthenticator(ctx), logs.Err, logs.CheckUsable(), b.rehearseTier(logs)})
	b.id = logs.BrokerID
	err := registration.AskDry(ctx, b.sessionConfig(), func(ensemble *registry.Registry) {
		errs = append(errs, b.rehearseInEnsemble(ctx, ensemble, logs)...)
	})
	for _, err := range append(errs, err) {
		switch {
		case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled), errors.Is(err, zkclient.ErrConnectionLoss):
			unanswered = err
		case errors.Is(err, registry.ErrNoNode): // the start would have created it
		case err != nil:
			refusals = append(refusals, err)
		}
	}
	return refusals, unanswered
}

// rehearsePorts takes a port in use for that of the running broker, if there is one.
func (b *Broker) rehearsePorts(brokerRuns bool) (errs []error) {
	for _, endpoint := range b.config.Listeners {
		errs = append(errs, b.checkPort(endpoint))
	}
	if b.config.HTTPAddress != "" { // the process opens it after the start, and ends if it cannot
		errs = append(errs, port.Check("understudy.http.address", b.config.HTTPAddress))
	}
	errs = append(errs, b.checkSharedPorts())
	return slices.DeleteFunc(errs, func(err error) bool { return brokerRuns && errors.Is(err, syscall.EADDRINUSE) })
}

func (b *Broker) rehearseTier(logs *commitlog.Rehearsal) error {
	if b.config.Tiering.Enabled {
		return archive.Check(b.config.Tiering.Archive)
	}
	if folder, localStart := logs.RemoteLog(); folder != "" {
		return remoteRecordsError(folder, localStart)
	}
	return nil
}

// rehearseInEnsemble gets a registry.DryRun, so it can take the steps that write.
func (b *Broker) rehearseInEnsemble(ctx context.Context, ensemble *registry.Registry, logs *commitlog.Rehearsal) (errs []error) {
	b.registry, b.peers = ensemble, peers.New(b.peersConfig())
	defer b.peers.Close()
	b.zk = &zkmode.Broker{ID: b.id, Config: b.config.Broker, Registry: ensemble, Logger: b.logger, Runner: b.runner}
	b.dynamic = zkmode.NewDynamicConfig(b.zk)
	errs = append(errs, b.dynamic.Load(ctx))
	errs = append(errs, b.startKeystores(), standby.Check(ctx, ensemble))
	if b.config.ServiceAddress != nil {
		errs = append(errs, b.serviceAddressError(serviceaddress.Check(ctx, b.serviceAddressConfig())))
	}
	advertised, err := advertise(b.config.Listeners, b.config.AdvertisedListeners, nil)
	b.advertised.begin(advertised)
	b.chooseEndpoints()
	return slices.Concat(errs, []error{err}, b.session.Rehearse(ctx, ensemble, b.config.FS, logs, b.Endpoints()), b.rehearseClients(ctx))
}

// rehearseClients takes the steps that read and write the znodes of users, quotas, ACLs and tokens, and those of new settings.
func (b *Broker) rehearseClients(ctx context.Context) []error {
	errs := []error{b.zk.StoreInitialUsers(ctx), b.reencryptPasswords(ctx), b.announceCordon(ctx, true), b.zk.CheckQuotas(ctx)}
	if b.config.ACLs {
		_, err := zkmode.NewAuthorizer(ctx, b.zk)
		if errors.Is(err, registry.ErrNoNode) { // it lacks the parent of the notifications, and has not got to the lists
			_, err = b.registry.ACLs(ctx)
		}
		errs = append(errs, err)
	}
	if b.config.DelegationTokens.SecretKey != "" {
		errs = append(errs, cmp.Or(b.registry.EnsureTokenPaths(ctx), zkmode.NewTokens(b.zk).LoadAll(ctx)))
	}
	return errs
}
