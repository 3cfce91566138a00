//! Describes the HTTP routes of a program, in version 3.1 of OpenAPI.
//!
//! Generators of clients read only a part of JSON Schema. So the schemas are rewritten to equal ones in that part.

use std::collections::{BTreeMap, BTreeSet};

use protocol::tables::MAX_KEY_BYTES;
use serde_json::{Map, Value, json};

use super::declaration::{Declaration, Signature};

const SCHEMAS: &str = "#/components/schemas/";
/// References can form a cycle.
const MAX_DEPTH: usize = 4;

type Schemas = Map<String, Value>;

pub(crate) fn describe(it: &Declaration) -> Value {
    let schemas = components(&it.schemas);
    let key = json!({
        "name": "Idempotency-Key", "in": "header",
        "description": "For a day, the same command with this key gets its first answer again.",
        "schema": {"type": "string", "minLength": 1, "maxLength": MAX_KEY_BYTES},
    });
    let mut paths = Map::new();
    for (name, it) in &it.commands {
        paths.insert(format!("/v1/call/{name}"), json!({"post": post(name, it, &[&key])}));
    }
    let mut operations = it.commands.keys().chain(it.queries.keys()).map(|it| folded(it)).collect();
    for (name, it) in &it.queries {
        let mut path = json!({"post": post(name, it, &[])});
        if let Some(parameters) = parameters(&simplified(it.args.as_ref()), &schemas) {
            let id = unused(&format!("{name}_by_get"), &mut operations);
            path["get"] = operation(&id, it, &json!(parameters));
        }
        paths.insert(format!("/v1/query/{name}"), path);
    }
    let text = json!({"type": "string"});
    let problem = json!({
        "type": "object", "required": ["type", "title", "status", "detail", "outcome"],
        "properties": {
            "type": text, "title": text, "status": {"type": "integer"}, "detail": text,
            "outcome": {"enum": ["refused", "unknown", "committed", "applied"]},
            "error": {"type": "string", "description": "The kind of a refusal of the program."},
            "attributes": {"type": "object", "description": "What the program has declared for this kind of refusal."},
        },
    });
    json!({
        "openapi": "3.1.0",
        "info": {"title": it.name, "version": it.migrations.len().to_string()},
        "paths": paths,
        "security": [{}, {"token": []}],
        "components": {
            "schemas": schemas,
            "securitySchemes": {"token": {"type": "http", "scheme": "bearer"}},
            "responses": {"Problem": {
                "description": "It was refused, or its outcome is not known.",
                "content": {"application/problem+json": {"schema": problem}},
            }},
        },
    })
}

fn post(id: &str, it: &Signature, parameters: &[&Value]) -> Value {
    let mut post = operation(id, it, &json!(parameters));
    post["requestBody"] = json!({"content": content(it.args.as_ref())});
    post
}

fn operation(id: &str, it: &Signature, parameters: &Value) -> Value {
    let problem = json!({"$ref": "#/components/responses/Problem"});
    json!({
        "operationId": id,
        "description": it.description.as_deref().unwrap_or_default(),
        "parameters": parameters,
        "responses": {
            "200": {"description": "Its result.", "content": content(it.result.as_ref())},
            "default": problem,
        },
    })
}

fn content(schema: Option<&Value>) -> Value {
    json!({"application/json": {"schema": simplified(schema)}})
}

/// Returns the arguments that a URL can hold. `None` if the query requires another one.
fn parameters(args: &Value, schemas: &Schemas) -> Option<Vec<Value>> {
    let args = resolved(args, schemas);
    let required = args["required"].as_array().map_or(&[][..], Vec::as_slice);
    let all = args["properties"].as_object().into_iter().flatten();
    let parameters: Vec<_> = all
        .filter(|(_, schema)| fits_in_url(schema, schemas, MAX_DEPTH))
        .map(|(name, schema)| {
            let is_required = required.iter().any(|it| it == name);
            json!({"name": name, "in": "query", "required": is_required, "schema": schema})
        })
        .collect();
    let has = |name: &Value| parameters.iter().any(|it| it["name"] == *name);
    required.iter().all(has).then_some(parameters)
}

/// A parameter arrives as one text, so it cannot be a list or an object.
fn fits_in_url(schema: &Value, schemas: &Schemas, depth: usize) -> bool {
    let schema = resolved(schema, schemas);
    let kinds = schema["type"].as_array().into_iter().flatten().chain([&schema["type"]]);
    let mut members =
        ["allOf", "anyOf", "oneOf"].into_iter().filter_map(|it| schema[it].as_array()).flatten();
    kinds.filter_map(Value::as_str).all(|it| it != "array" && it != "object")
        && members.all(|it| depth > 0 && fits_in_url(it, schemas, depth - 1))
}

fn resolved<'a>(schema: &'a Value, schemas: &'a Schemas) -> &'a Value {
    let target = |it: &Value| schemas.get(it["$ref"].as_str()?.strip_prefix(SCHEMAS)?);
    (0..MAX_DEPTH).fold(schema, |it, _| target(it).unwrap_or(it))
}

/// Generators follow a reference only to a whole component, and name its class by its title.
fn components(declared: &Schemas) -> Schemas {
    let mut all = Schemas::new();
    for (name, schema) in declared {
        let mut schema = simplified(Some(schema));
        if let Some(Value::Object(inner)) = schema.as_object_mut().and_then(|it| it.remove("$defs"))
        {
            all.extend(inner.into_iter().map(|(key, it)| (format!("{name}.{key}"), it)));
        }
        all.insert(name.clone(), schema);
    }
    let class = |name: &str, schema: &Value| folded(schema["title"].as_str().unwrap_or(name));
    let mut counts = BTreeMap::<_, usize>::new();
    for (name, schema) in &all {
        *counts.entry(class(name, schema)).or_default() += 1;
    }
    counts.retain(|_, count| *count == 1);
    let mut taken = counts.keys().cloned().collect();
    for (name, schema) in &mut all {
        if !counts.contains_key(&class(name, schema))
            && let Value::Object(schema) = schema
        {
            schema.insert("title".to_owned(), unused(name, &mut taken).into());
        }
    }
    all
}

/// Generators make the same name of `place_arguments` and `PlaceArguments`.
fn folded(name: &str) -> String {
    name.chars().filter(|it| it.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}

/// Returns the name, with a number if it is taken. It is then taken, too.
fn unused(name: &str, taken: &mut BTreeSet<String>) -> String {
    let (mut found, mut number) = (name.to_owned(), 1);
    while !taken.insert(folded(&found)) {
        number += 1;
        found = format!("{name}_{number}");
    }
    found
}

fn simplified(schema: Option<&Value>) -> Value {
    let mut schema = schema.cloned().unwrap_or_else(|| json!({}));
    simplify(&mut schema);
    schema
}

/// No schema remains `true` or `false`, each array says what it holds, and references follow [`components`].
fn simplify(schema: &mut Value) {
    if let Some(is_anything) = schema.as_bool() {
        *schema = if is_anything { json!({}) } else { json!({"not": {}}) };
    }
    let Value::Object(schema) = schema else { return };
    let listed = schema.get("prefixItems").and_then(Value::as_array).map_or(0, Vec::len);
    if schema.get("items") == Some(&Value::Bool(false)) {
        schema.remove("items");
        schema.entry("maxItems").or_insert_with(|| listed.into());
    }
    if listed == 0 && schema.get("type").is_some_and(|it| it == "array") {
        schema.remove("prefixItems");
        schema.entry("items").or_insert_with(|| json!({}));
    }
    for (keyword, value) in schema {
        match (keyword.as_str(), value) {
            ("$ref", Value::String(target)) => {
                if let Some((name, rest)) =
                    target.strip_prefix(SCHEMAS).and_then(|it| it.split_once('/'))
                    && let Some(inner) = rest.strip_prefix("$defs/")
                {
                    *target = format!("{SCHEMAS}{name}.{inner}");
                }
            }
            (
                "properties" | "patternProperties" | "dependentSchemas" | "$defs",
                Value::Object(all),
            ) => {
                all.values_mut().for_each(simplify);
            }
            ("prefixItems" | "allOf" | "anyOf" | "oneOf", Value::Array(all)) => {
                all.iter_mut().for_each(simplify);
            }
            // All generators know `"additionalProperties": false`.
            ("items" | "contains" | "not" | "if" | "then" | "else", inner)
            | ("additionalProperties" | "propertyNames", inner @ Value::Object(_)) => {
                simplify(inner);
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn document(mut tables: Value) -> Value {
        tables["migrations"] = json!([{"name": "1", "sql": "CREATE TABLE t (v)"}]);
        describe(&Declaration::read(None, &tables).unwrap())
    }

    fn reference(name: &str) -> Value {
        json!({"$ref": format!("{SCHEMAS}{name}")})
    }

    #[test]
    fn query_has_a_get_route_if_a_url_can_hold_its_required_arguments() {
        let properties = json!({
            "size": reference("Size"),
            "least": {"anyOf": [{"type": "integer"}, {"type": "null"}]},
            "tags": {"anyOf": [{"type": "array"}, {"type": "null"}]},
            "cycle": reference("Cycle"),
        });
        let args = |required| json!({"properties": properties, "required": [required]});
        let document = document(json!({
            "commands": {"find_by_get": {}},
            "queries": {"find": {"args": reference("Find")}, "tagged": {"args": args("tags")}, "all": {}},
            "schemas": {"Find": args("size"), "Size": {"enum": ["s"]}, "Cycle": {"anyOf": [reference("Cycle")]}},
        }));
        let get = |path: &str| &document["paths"][path]["get"];
        assert_eq!(get("/v1/query/find")["operationId"], "find_by_get_2");
        let parameter = |name: &str, required| json!({"name": name, "in": "query", "required": required, "schema": properties[name]});
        assert_eq!(
            get("/v1/query/find")["parameters"],
            json!([parameter("least", false), parameter("size", true)])
        );
        assert_eq!(get("/v1/query/all")["parameters"], json!([]));
        assert!(get("/v1/query/tagged").is_null() && get("/v1/call/find_by_get").is_null());
    }

    #[test]
    fn classes_with_one_name_get_different_titles() {
        let titles = [
            ("Order", "Order", "Order"),
            ("PlaceArguments", "PlaceArguments", "PlaceArguments"),
            ("place_arguments", "place_arguments", "place_arguments_2"),
            ("shop.Item", "Item", "shop.Item"),
            ("stock.Item", "Item", "stock.Item"),
        ];
        let schemas: Schemas = titles
            .iter()
            .map(|(name, title, _)| ((*name).to_owned(), json!({"title": title})))
            .collect();
        let all = components(&schemas);
        for (name, _, title) in titles {
            assert_eq!(all[name]["title"], title);
        }
    }

    #[test]
    fn schemas_use_only_what_generators_read() {
        let data = json!({"type": "array", "items": false});
        let document = document(json!({
            "queries": {"pair": {"result": {"type": "array", "prefixItems": [true, {"type": "array"}], "items": false}}},
            "schemas": {"a": {
                "$defs": {"n": {"type": "integer"}}, "default": data, "additionalProperties": false,
                "properties": {"default": reference("a/$defs/n")},
            }},
        }));
        let content = &document["paths"]["/v1/query/pair"]["post"]["responses"]["200"]["content"];
        let pair = json!({"type": "array", "prefixItems": [{}, {"type": "array", "items": {}}], "maxItems": 2});
        assert_eq!(content["application/json"]["schema"], pair);
        let a = json!({"default": data, "additionalProperties": false, "properties": {"default": reference("a.n")}});
        assert_eq!(document["components"]["schemas"], json!({"a": a, "a.n": {"type": "integer"}}));
    }
}
