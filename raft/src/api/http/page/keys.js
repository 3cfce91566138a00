// Browses and edits the key-value store. A key is written only if it is still as it was shown.

const PAGE_KEYS = 200;

const hexOf = (text) => Array.from(new TextEncoder().encode(text), (byte) => byte.toString(16).padStart(2, "0")).join("");
const inUrl = (pair) => (pair.key_hex ?? hexOf(pair.key)).replace(/../g, "%$&");

// Returns a function that lists the first keys, once.
export function startKeys({ $, make, ask, onSubmit }) {
  // The pair in the editor, with its `index`. `null` for a new key.
  let opened = null;
  let isHex = false;
  let last = null;
  let isListed = false;

  function tell(tone, text) {
    $("key-news").className = `tone ${tone}`;
    $("key-news").textContent = text;
  }

  async function attempt(work, isWrite) {
    try {
      await work();
    } catch (error) {
      const conflict = opened ? "Nothing was changed: somebody else has changed the key. Open it again." : "The key exists. Open it to change it.";
      const doubt = isWrite && error.outcome !== "refused" ? ". The change may have been applied: list the keys." : "";
      tell("failing", error.status === 412 ? conflict : error.message + doubt);
    }
  }

  async function list(after) {
    const from = after ? `&after=${inUrl(after)}` : "";
    const path = `v1/kv?keys_only=true&limit=${PAGE_KEYS}&prefix=${inUrl({ key: $("prefix").value })}${from}`;
    const { pairs, more } = await (await ask(path)).json();
    const item = (pair) => {
      const button = make("button", "", pair.key ?? `0x${pair.key_hex}`);
      button.addEventListener("click", () => attempt(() => open(pair)));
      return make("li", "", button);
    };
    $("key-list").replaceChildren(...(pairs.length ? pairs.map(item) : [make("li", "quiet", "No such keys.")]));
    $("more-keys").hidden = !more;
    last = pairs.at(-1);
  }

  async function open(wanted) {
    const [pair] = (await (await ask(`v1/kv?limit=1&prefix=${inUrl(wanted)}`)).json()).pairs;
    if (!pair || inUrl(pair) !== inUrl(wanted)) return tell("attention", "The key no longer exists.");
    edit(pair);
    $("value").focus();
  }

  function edit(pair) {
    opened = pair;
    // A text field would change the ends of lines.
    isHex = pair != null && (pair.value_hex != null || pair.value.includes("\r"));
    $("key").value = pair?.key ?? pair?.key_hex ?? "";
    $("value").value = isHex ? pair.value_hex ?? hexOf(pair.value) : pair?.value ?? "";
    $("key-label").textContent = pair?.key_hex ? "Key, in hexadecimal" : "Key";
    $("value-label").textContent = isHex ? "Value, in hexadecimal" : "Value";
    $("key").readOnly = pair != null;
    $("delete").hidden = pair == null;
    $("editor").hidden = false;
    tell("", "");
  }

  const keyShown = () => (opened?.key_hex ? { key_hex: opened.key_hex } : { key: opened?.key ?? $("key").value });
  const write = async (request) => (await ask("v1/kv", { method: "POST", body: JSON.stringify(request) })).json();

  onSubmit("browse", () => attempt(list));
  $("more-keys").addEventListener("click", () => attempt(() => list(last)));
  $("new-key").addEventListener("click", () => {
    edit(null);
    $("key").focus();
  });
  onSubmit("editor", () => attempt(async () => {
    const value = isHex ? { value_hex: $("value").value.replace(/\s/g, "") } : { value: $("value").value };
    const key = keyShown();
    const { index, expires } = await write({ op: "edit", ...key, ...value, index: opened?.index ?? 0 });
    edit({ ...key, ...value, index });
    tell("well", `Saved at entry ${index}.${expires ? " The key keeps its time to live or lease." : ""}`);
    await attempt(list);
  }, true));
  $("delete").addEventListener("click", () => attempt(async () => {
    if (!confirm(`Delete ${$("key").value}?`)) return;
    const [{ index }] = await write([{ op: "check", ...keyShown(), index: opened.index }, { op: "delete", ...keyShown() }]);
    $("editor").hidden = true;
    tell("well", `Deleted at entry ${index}.`);
    $("prefix").focus();
    await attempt(list);
  }, true));

  return () => {
    if (!isListed) attempt(list);
    isListed = true;
  };
}
