"""What Kubernetes does to a container's variables and command before it starts it."""

import re


def expand(text, variables):
    """Replace $(NAME) if NAME is defined, and $$ by $."""
    return re.sub(r"\$\$|\$\(([^)]*)\)", lambda match: variables.get(match[1], match[0]) if match[1] else "$", text)


def environment(container, fields, secrets, rendered):
    """Return the container's variables. `fields` has the pod's fields by path, and `secrets` their keys by name.

    `rendered` has the chart's objects by kind and name.
    """
    variables = {}
    for source in container.get("envFrom", ()):
        variables |= secrets[source["secretRef"]["name"]]
    for variable in container["env"]:
        source = variable.get("valueFrom", {})
        if "fieldRef" in source:
            value = fields[source["fieldRef"]["fieldPath"]]
        elif reference := source.get("configMapKeyRef"):
            value = rendered["ConfigMap", reference["name"]]["data"][reference["key"]]
        elif "secretKeyRef" in source:
            value = secrets[source["secretKeyRef"]["name"]][source["secretKeyRef"]["key"]]
        else:
            value = expand(variable.get("value", ""), variables)
        variables[variable["name"]] = value
    return variables


def pod_fields(name, namespace, node, host_ip):
    return {
        "metadata.name": name,
        "metadata.namespace": namespace,
        "metadata.labels['apps.kubernetes.io/pod-index']": name.rpartition("-")[2],
        "spec.nodeName": node,
        "status.hostIP": host_ip,
    }
