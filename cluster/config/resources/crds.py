"""Generates the CRDs from the msgspec Structs. `make generate` writes them to manifests/crds.yaml and to the chart."""

import json
import sys
from typing import Any, Final

import yaml
from msgspec import inspect

from cluster.config.resources.kinds import GROUP, KINDS, Kind

_HEAD: Final = """\
# The metallb.io resources, for Kubernetes 1.25 and later. Where MetalLB's CRDs are installed, \
`vipring migrate` replaces them.
# Deleting a CRD deletes all its objects.
# Written by `make generate` from cluster/config/resources/.
"""
Schema = dict[str, Any]


def text() -> str:
    """Return the content of manifests/crds.yaml."""
    # The JSON round trip copies shared objects, which YAML would otherwise write as aliases.
    documents = json.loads(json.dumps([crd(kind) for kind in KINDS.values()]))
    return _HEAD + yaml.safe_dump_all(documents, sort_keys=False, default_flow_style=None, width=1000)


def crd(kind: Kind) -> Schema:
    """Build the CustomResourceDefinition of a kind."""
    names = {
        "kind": kind.name,
        "listKind": f"{kind.name}List",
        "plural": kind.plural,
        "singular": kind.name.lower(),
    }
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{kind.plural}.{GROUP}"},
        "spec": {
            "group": GROUP,
            "names": names,
            "scope": "Namespaced",
            "conversion": {"strategy": "None"},
            "versions": [_version(kind, name) for name in kind.versions],
        },
    }


def _version(kind: Kind, name: str) -> Schema:
    """Build the entry of a CRD's `versions` for the API version `name`.

    All versions share one schema, because there is no conversion webhook. If one version lacked a field, a write
    through that version would delete the field.
    """
    spec = {"type": "object"} if kind.spec is None else _schema(inspect.type_info(kind.spec))
    status = _schema(inspect.type_info(kind.status))
    head = {"apiVersion": {"type": "string"}, "kind": {"type": "string"}, "metadata": {"type": "object"}}
    whole = _present(
        type="object",
        description=spec.get("description", status["description"]),
        required=["spec"] if "required" in spec else None,
        properties={**head, "spec": spec, "status": status},
    )
    old = name != kind.versions[-1]
    columns = [
        _present(name=column.name, jsonPath=column.path, type=column.type, priority=column.priority or None)
        for column in kind.columns
    ]
    return _present(
        name=name,
        served=True,
        storage=not old,
        deprecated=old or None,
        subresources={"status": {}},
        additionalPrinterColumns=columns or None,
        schema={"openAPIV3Schema": whole},
    )


def _schema(of: inspect.Type) -> Schema:
    """Build the structural OpenAPI schema of a type. msgspec's own has references and unions, which CRDs forbid."""
    match of:
        case inspect.Metadata():
            return _schema(of.type) | (of.extra_json_schema or {})
        case inspect.UnionType():
            (only,) = (member for member in of.types if not isinstance(member, inspect.NoneType))
            return _schema(only)
        case inspect.StructType():
            return _present(
                type="object",
                description=of.cls.__doc__,
                required=[field.encode_name for field in of.fields if field.required] or None,
                properties={field.encode_name: _schema(field.type) for field in of.fields},
            )
        case inspect.VarTupleType():
            return _present(
                type="array", minItems=of.min_length, maxItems=of.max_length, items=_schema(of.item_type)
            )
        case inspect.DictType():
            return {"type": "object", "additionalProperties": _schema(of.value_type)}
        case inspect.IntType():
            return _present(type="integer", format="int64", minimum=of.ge, maximum=of.le)
        case inspect.StrType():
            return _present(type="string", maxLength=of.max_length)
        case inspect.BoolType():
            return {"type": "boolean"}
        case _:
            raise TypeError(f"no schema for {of}")


def _present(**keywords: object) -> Schema:
    return {key: value for key, value in keywords.items() if value is not None}


if __name__ == "__main__":
    sys.stdout.write(text())
