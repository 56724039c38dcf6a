package container

import "understudy/internal/process/config"

// RegistryVariable has the address of a schema registry next to the broker.
const RegistryVariable = "UNDERSTUDY_SCHEMA_REGISTRY"

// addRegistry only warns in the container of a coordinator, because all containers may share one file of variables.
func addRegistry(plan *Plan, address string) {
	if plan.Broker != nil {
		plan.SchemaRegistry = address
	} else if address != "" {
		plan.Warnings = append(plan.Warnings, config.Warning{Key: RegistryVariable, Value: address, Message: "no effect: this container has no broker"})
	}
}
