package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// object is a JSON schema or a part of one.
type object = map[string]any

func typed(kind string, more ...object) object {
	o := object{"type": kind}
	for _, m := range more {
		maps.Copy(o, m)
	}
	return o
}

func orNull(o object) object { return object{"oneOf": []object{o, {"type": "null"}}} }

func listOf(item object) object { return typed("array", object{"items": item}) }

func mapOf(value object) object { return typed("object", object{"additionalProperties": value}) }

// byImage returns the schema of a map whose keys are the names of the chart's own images.
func byImage(value object) object {
	return typed("object", object{"additionalProperties": false, "properties": object{
		"gateway": value, "ingest": value, "fanout": value, "search": value, "audit": value,
		"workflow": value, "media": value, "apiary": value,
	}})
}

var (
	name       = typed("string", object{"minLength": 1})
	boolean    = object{"type": "boolean"}
	anyObject  = object{"type": "object"}
	objectList = listOf(anyObject)
	containers = listOf(typed("object", object{"required": []string{"name", "image"}}))
	stringMap  = typed("object", object{"additionalProperties": object{"type": "string"}})
	count      = typed("integer", object{"minimum": 1})
	port       = typed("integer", object{"minimum": 1, "maximum": 65535})
	seconds    = typed("integer", object{"minimum": 0, "maximum": 3600})
	timeout    = typed("integer", object{"minimum": 1, "maximum": 3600})
	percent    = orNull(typed("integer", object{"minimum": 1, "maximum": 100}))
	host       = typed("string", object{"pattern": `^[a-z0-9]([a-z0-9.-]*[a-z0-9])?(:[0-9]+)?$`})
	routeHost  = typed("string", object{"pattern": `^(\*\.)?[a-z0-9]([a-z0-9.-]*[a-z0-9])?$`})
	secret     = typed("string", object{"pattern": `^([a-z0-9]([a-z0-9.-]*[a-z0-9])?)?$`, "maxLength": 253})
	owner      = typed("string", object{"pattern": "^([0-9a-f]{64}|npub1[02-9ac-hj-np-z]{58})$"})
	label      = typed("string", object{"pattern": `^([a-z]([a-z0-9-]*[a-z0-9])?)?$`})
	digest     = typed("string", object{"pattern": "^sha256:[0-9a-f]{64}$"})
	spread     = object{"enum": []string{"ScheduleAnyway", "DoNotSchedule"}}
	duration   = typed("string", object{"pattern": `^0$|^([0-9.]+(ns|us|ms|s|m|h|d))+$`})
	probe      = typed("object", object{"additionalProperties": false, "properties": probeFields})
	resources  = typed("object", object{
		"additionalProperties": false, "properties": object{"requests": anyObject, "limits": anyObject, "claims": objectList},
	})

	probeFields = object{
		"initialDelaySeconds": seconds, "periodSeconds": count, "timeoutSeconds": count, "failureThreshold": count,
		"successThreshold": count,
	}
	signIn = typed("object", object{
		"additionalProperties": false, "required": []string{"issuer", "clientId", "existingSecret"},
		"properties": object{
			"issuer": typed("string", object{"pattern": "^https?://"}), "clientId": name, "confirmIssuer": name,
			"existingSecret": typed("string", secret, object{"minLength": 1}),
			"secretKey":      typed("string", object{"pattern": `^[\w-][\w.-]*$`}),

			"scopes": listOf(name), "groupsClaim": name, "externalIdClaim": name, "domains": listOf(name),
			"ownerGroups": listOf(name), "ownerEmails": listOf(name), "adminGroups": listOf(name),
			"memberGroups": listOf(name), "guestGroups": listOf(name),
			"admitAll": boolean, "required": boolean, "promptConsent": boolean, "forbidEscrow": boolean,
		},
	})
	community = typed("object", object{"additionalProperties": false, "required": []string{"host"}, "properties": object{
		"host": host, "owner": owner, "name": object{"type": "string"}, "description": object{"type": "string"},
		"access": object{"enum": []string{"open", "closed", "public"}}, "aliases": listOf(host), "signIn": signIn,
		"settings": anyObject,
	}})
	agent = typed("object", object{
		"additionalProperties": false, "required": []string{"name", "relay", "existingSecret", "image", "command"},
		"properties": object{
			"name":           typed("string", label, object{"minLength": 1, "maxLength": 16}),
			"relay":          typed("string", object{"pattern": "^(http|ws)s?://"}),
			"existingSecret": typed("string", secret, object{"minLength": 1}),
			"command":        typed("array", object{"items": name, "minItems": 1}),

			"image": name, "flags": listOf(name), "resources": resources, "podAnnotations": stringMap,
			"extraEnv": objectList, "extraVolumes": objectList, "extraVolumeMounts": objectList,
			"nodeSelector": stringMap, "tolerations": objectList, "storage": name, "storageClassName": name,

			"turns": typed("object", object{"additionalProperties": false, "properties": object{
				"quota": object{"type": "object", "minProperties": 1}, "runtimeClassName": name,
				"nodeSelector": stringMap, "tolerations": objectList, "imagePullSecrets": objectList,
				"allowNodeAccess":   typed("boolean"),
				"existingNamespace": typed("string", object{"pattern": `^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`}),
			}}),
		},
	})
)

// overrides holds the schemas that cannot be inferred from a default value. The prefix "*." matches
// the defaults block and every component.
var overrides = map[string]object{
	"commonLabels": stringMap, "commonAnnotations": stringMap,
	"image.tags": byImage(name), "image.digests": byImage(digest), "image.references": byImage(name),
	"image.pullPolicy": {"enum": []string{"Always", "IfNotPresent", "Never"}}, "image.pullSecrets": listOf(name),
	"cluster.maxLimit": count, "cluster.maxClockSkew": duration,
	"cluster.maxContentSize":  {"type": []string{"integer", "string"}, "minimum": 0, "pattern": "^[0-9]+([KM]i?B?)?$"},
	"postgres.existingSecret": secret, "postgres.migration.existingSecret": secret, "nats.existingSecret": secret,
	"relayKey.existingSecret": secret, "auth.existingSecret": secret, "dataKeys.existingSecret": secret,
	"auditKey.existingSecret": secret, "escrowSecret.existingSecret": secret,
	"nats.presenceReplicas": {"enum": []int{1, 3, 5}},
	"communities":           listOf(community),
	"ingress.annotations":   stringMap, "ingress.hosts": listOf(routeHost), "ingress.tls": objectList,
	"httpRoute.annotations": stringMap, "httpRoute.parentRefs": objectList, "httpRoute.hostnames": listOf(routeHost),
	"networkPolicy.clientsFrom": objectList, "networkPolicy.metricsFrom": objectList,
	"networkPolicy.operatorsFrom": objectList,
	"networkPolicy.postgresTo":    objectList, "networkPolicy.natsTo": objectList, "networkPolicy.extraEgress": objectList,
	"networkPolicy.postgresPort": port, "networkPolicy.natsPort": port,
	"serviceMonitor.labels": stringMap, "migrations.activeDeadlineSeconds": count,
	"migrations.resources": resources, "evaluation.postgres.resources": resources, "evaluation.nats.resources": resources,

	"prometheusRule.labels": stringMap, "prometheusRule.alertLabels": stringMap, "prometheusRule.disabled": listOf(name),
	"prometheusRule.objectives": mapOf(typed("number", object{"exclusiveMinimum": 0, "exclusiveMaximum": 1})),
	"dashboards.labels":         stringMap, "dashboards.annotations": stringMap,

	"backup.recipients": listOf(typed("string", object{"pattern": "^age1"})), "backup.resources": resources,
	"restore.extraArgs":            listOf(typed("string", object{})),
	"backup.activeDeadlineSeconds": count, "backup.overdueHours": count,

	"outgoing.proxySecret": secret, "outgoing.noProxy": listOf(typed("string", object{})),
	"networkPolicy.proxyEgress": objectList,

	"postgres.caSecret": secret, "nats.caSecret": secret, "networkPolicy.keysEgress": objectList,

	"agents": listOf(agent), "networkPolicy.agentEgress": objectList,

	"email.existingSecret": secret, "networkPolicy.smtpEgress": objectList,
	"media.s3.existingSecret": secret, "networkPolicy.mediaEgress": objectList,
	"networkPolicy.workflowEgress": objectList,
	"networkPolicy.signInEgress":   objectList,

	"*.replicas": count, "*.autoscaling.minReplicas": count, "*.autoscaling.maxReplicas": count,
	"*.autoscaling.targetCPU": percent, "*.autoscaling.targetMemory": percent, "*.autoscaling.metrics": objectList,
	"*.autoscaling.targetGauges": mapOf(count),
	"*.autoscaling.behavior":     anyObject,
	"*.resources":                resources, "*.pdb.maxUnavailable": {
		"oneOf": []object{count, typed("string", object{"pattern": "^[1-9][0-9]*%$"})},
	},
	"*.drain.preStopSeconds": seconds, "*.drain.timeoutSeconds": timeout,
	"gateway.drain": typed("object", object{"additionalProperties": false, "properties": object{
		"preStopSeconds": seconds, "timeoutSeconds": orNull(timeout),
	}}),
	"*.minReadySeconds": seconds,
	"*.probes.startup":  probe, "*.probes.liveness": probe, "*.probes.readiness": probe,
	"*.topologySpread.zone": spread, "*.topologySpread.node": spread,
	"*.podLabels": stringMap, "*.podAnnotations": stringMap, "*.serviceAccount.annotations": stringMap,
	"*.extraEnv": objectList, "*.extraVolumes": objectList, "*.extraVolumeMounts": objectList, "*.nodeSelector": stringMap,
	"*.tolerations": objectList, "*.affinity": anyObject, "*.initContainers": containers,
	"gateway.service.type": {"enum": []string{"ClusterIP", "NodePort", "LoadBalancer"}}, "gateway.service.port": port,
	"gateway.service.externalTrafficPolicy": {"enum": []any{nil, "Cluster", "Local"}},
	"gateway.service.annotations":           stringMap,

	"gateway.service.nodePort": orNull(port), "gateway.service.loadBalancerSourceRanges": listOf(name),
	"jobs.initContainers": containers,

	"jobs.podLabels": stringMap, "jobs.podAnnotations": stringMap, "jobs.extraEnv": objectList,
	"jobs.extraVolumes":      objectList,
	"jobs.extraVolumeMounts": objectList,
	"jobs.nodeSelector":      stringMap, "jobs.tolerations": objectList, "jobs.affinity": anyObject,
	"migrations.annotations": stringMap, "networkPolicy.migrationTo": objectList,
	"networkPolicy.migrationPort": orNull(port),
	"networkPolicy.dnsTo":         objectList,
	"networkPolicy.dnsPort":       port,
	"evaluation.nodeSelector":     stringMap, "evaluation.tolerations": objectList, "evaluation.postgres.runAsUser": count,
	"nameOverride": label, "fullnameOverride": label,
}

// schemaOf returns values.schema.json. It rejects keys that are not in values.yaml, except in
// free-form objects.
func schemaOf(root *value, known settings) ([]byte, error) {
	var defaults *value
	for _, v := range root.children {
		if v.path == "defaults" {
			defaults = v
		}
	}
	if defaults == nil {
		return nil, errors.New("values.yaml has no defaults")
	}
	properties := object{"global": anyObject}
	var required []string
	for _, v := range root.children {
		s, err := schema(v, true)
		if err != nil {
			return nil, err
		}
		flags := known.common()
		if isComponent(v.path) {
			flags = known.configurable(v.path)
		}
		if isComponent(v.path) || v == defaults {
			block, err := schema(defaults, v == defaults)
			if err != nil {
				return nil, err
			}
			blockProperties := block["properties"].(object)
			blockProperties["config"] = configSchema(flags)
			// A component's own schema decides for these keys.
			for _, key := range []string{"resources", "service", "s3", "persistence", "drain"} {
				if keySchema, ok := s["properties"].(object)[key].(object); ok && v != defaults {
					blockProperties[key] = keySchema
					if keySchema["required"] != nil {
						others, _ := block["required"].([]string)
						block["required"] = append(others, key)
					}
				}
			}
			s = block
		}
		properties[v.path] = s
		if isRequired(v, s) {
			required = append(required, v.path)
		}
	}
	text, err := json.MarshalIndent(object{
		"$schema": "http://json-schema.org/draft-07/schema#", "title": "Apiary chart values",
		"type": "object", "additionalProperties": false, "properties": properties, "required": required,
	}, "", " ")
	return append(text, '\n'), err
}

// configSchema returns the schema of a config block that allows the given flags.
func configSchema(flags []string) object {
	one := object{"type": []string{"string", "number", "boolean", "array"}, "items": object{"type": "string"}}
	properties := object{}
	for _, flag := range flags {
		properties[flag] = one
	}
	return typed("object", object{"additionalProperties": false, "properties": properties})
}

// schema returns the schema of v, from overrides or from the type of its default. With markRequired
// it also lists the keys that the templates depend on, because a null in a user's values deletes a
// key.
func schema(v *value, markRequired bool) (object, error) {
	block, rest, _ := strings.Cut(v.path, ".")
	if block == "defaults" || isComponent(block) {
		if s, ok := overrides["*."+rest]; ok {
			return s, nil
		}
	}
	if s, ok := overrides[v.path]; ok {
		return s, nil
	}
	if len(v.children) > 0 {
		properties := object{}
		var required []string
		for _, child := range v.children {
			s, err := schema(child, markRequired)
			if err != nil {
				return nil, err
			}
			name := child.path[strings.LastIndexByte(child.path, '.')+1:]
			properties[name] = s
			if markRequired && isRequired(child, s) {
				required = append(required, name)
			}
		}
		o := typed("object", object{"additionalProperties": false, "properties": properties})
		if required != nil {
			o["required"] = required
		}
		return o, nil
	}
	d, err := v.decoded()
	if err != nil {
		return nil, err
	}
	switch d.(type) {
	case string:
		return object{"type": "string"}, nil
	case bool:
		return object{"type": "boolean"}, nil
	case int:
		return typed("integer", object{"minimum": 0}), nil
	case map[string]any:
		return anyObject, nil
	}
	return nil, fmt.Errorf("%s: cannot infer a schema from the default %v; add an entry to overrides", v.path, d)
}

// isRequired reports whether the templates depend on a key: it has children, or it has a nonzero
// scalar default and is not nullable.
func isRequired(v *value, s object) bool {
	if len(v.children) > 0 {
		return true
	}
	if of, ok := s["oneOf"].([]object); ok && slices.ContainsFunc(of, func(o object) bool { return o["type"] == "null" }) {
		return false
	}
	switch d, _ := v.decoded(); d := d.(type) {
	case string:
		return d != ""
	case bool:
		return d
	case int:
		return d != 0
	}
	return false
}
