import type { ComponentChildren, JSX, VNode } from "preact";
import { useId, useState } from "preact/hooks";

interface Labelled {
  label: string;
  hint?: ComponentChildren;
}

/** Attributes of an input for a non-negative integer. It is text, because number inputs round 64-bit values. */
export const DIGITS = { pattern: "[0-9]{1,20}", inputMode: "numeric" } as const;

function Field({ label, hint, children }: Labelled & { children: (attributes: object) => VNode }): VNode {
  const id = useId();
  return (
    <div class="field">
      <label for={id}>{label}</label>
      {children({ id, "aria-describedby": hint && `${id}-hint`, autocomplete: "off", spellcheck: false })}
      {hint && <small id={`${id}-hint`}>{hint}</small>}
    </div>
  );
}

export function Input({ label, hint, ...input }: Labelled & JSX.IntrinsicElements["input"]): VNode {
  return (
    <Field label={label} hint={hint}>
      {(attributes) => <input {...attributes} {...input} />}
    </Field>
  );
}

export function TextArea({ label, hint, ...input }: Labelled & JSX.IntrinsicElements["textarea"]): VNode {
  return (
    <Field label={label} hint={hint}>
      {(attributes) => <textarea rows={4} {...attributes} {...input} />}
    </Field>
  );
}

interface SelectProps extends Labelled {
  name?: string;
  /** Pairs of a value and its label. */
  options: [string, string][];
  value?: string;
  defaultValue?: string;
  onChange?: (value: string) => void;
}

export function Select({ label, hint, name, options, value, defaultValue, onChange }: SelectProps): VNode {
  const [chosen, choose] = useState(defaultValue);
  const change = (next: string): void => {
    choose(next);
    onChange?.(next);
  };
  return (
    <Field label={label} hint={hint}>
      {(attributes) => (
        <select
          {...attributes}
          name={name}
          value={value ?? chosen ?? options[0]?.[0]}
          onInput={(event) => change(event.currentTarget.value)}
        >
          {options.map(([option, text]) => (
            <option key={option} value={option}>
              {text}
            </option>
          ))}
        </select>
      )}
    </Field>
  );
}

type CheckboxAttributes = Pick<
  JSX.IntrinsicElements["input"],
  "checked" | "defaultChecked" | "disabled" | "name" | "onChange" | "onClick" | "onInput" | "value"
>;

export function Checkbox({ label, ...input }: { label: string } & CheckboxAttributes): VNode {
  return (
    <label class="checkbox">
      <input type="checkbox" {...input} />
      {label}
    </label>
  );
}

export function Search({
  label,
  value,
  onChange,
}: {
  label: string;
  value: string;
  onChange: (value: string) => void;
}): VNode {
  return (
    <input
      type="search"
      aria-label={label}
      placeholder={label}
      value={value}
      onInput={(event) => onChange(event.currentTarget.value)}
    />
  );
}

/** The values of a form's named fields. */
export class Values {
  constructor(private readonly data = new FormData()) {}

  /** The text exactly as entered. */
  raw(name: string): string {
    const value = this.data.get(name);
    return typeof value === "string" ? value : "";
  }

  /** The text without surrounding white space. */
  text(name: string): string {
    return this.raw(name).trim();
  }

  optional(name: string): string | undefined {
    return this.text(name) || undefined;
  }

  /** The items of a comma-separated list. */
  list(name: string): string[] {
    return this.text(name)
      .split(/\s*,\s*/)
      .filter(Boolean);
  }

  checked(name: string): boolean {
    return this.data.has(name);
  }

  file(name: string): File {
    return this.data.get(name) as File;
  }
}
