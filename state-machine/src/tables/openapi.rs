//! Describes the HTTP routes of a program, in version 3.1 of OpenAPI.

use protocol::machine::tables::MAX_KEY_BYTES;
use serde_json::{Map, Value, json};

use super::declaration::{Declaration, Signature};

pub(super) fn describe(it: &Declaration) -> Value {
    let key = json!({
        "name": "Idempotency-Key", "in": "header",
        "description": "For a day, the same command with this key gets its first answer again.",
        "schema": {"type": "string", "minLength": 1, "maxLength": MAX_KEY_BYTES},
    });
    let commands =
        it.commands.iter().map(|(name, it)| (format!("/v1/call/{name}"), route(name, it, &[&key])));
    let queries =
        it.queries.iter().map(|(name, it)| (format!("/v1/query/{name}"), route(name, it, &[])));
    let text = json!({"type": "string"});
    let problem = json!({
        "type": "object", "required": ["type", "title", "status", "detail", "outcome"],
        "properties": {
            "type": text, "title": text, "status": {"type": "integer"}, "detail": text,
            "outcome": {"enum": ["refused", "unknown", "committed", "applied"]},
            "error": {"type": "string", "description": "The kind of a refusal of the program."},
        },
    });
    json!({
        "openapi": "3.1.0",
        "info": {"title": it.name, "version": it.migrations.len().to_string()},
        "paths": commands.chain(queries).collect::<Map<_, _>>(),
        "security": [{}, {"token": []}],
        "components": {
            "schemas": it.schemas,
            "securitySchemes": {"token": {"type": "http", "scheme": "bearer"}},
            "responses": {"Problem": {
                "description": "It was refused, or its outcome is not known.",
                "content": {"application/problem+json": {"schema": problem}},
            }},
        },
    })
}

fn route(name: &str, it: &Signature, parameters: &[&Value]) -> Value {
    let content = |schema: &Option<Value>| json!({"application/json": {"schema": schema.as_ref().unwrap_or(&json!({}))}});
    let problem = json!({"$ref": "#/components/responses/Problem"});
    json!({"post": {
        "operationId": name,
        "description": it.description.as_deref().unwrap_or_default(),
        "parameters": parameters,
        "requestBody": {"content": content(&it.args)},
        "responses": {
            "200": {"description": "Its result.", "content": content(&it.result)},
            "202": problem, "default": problem,
        },
    }})
}
