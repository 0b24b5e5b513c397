import { Fragment } from "react";
import { language } from "./language";

interface Term {
  name: string;
  required?: string[];
  optional?: string[];
  outputs?: string[];
}

function Terms({ terms }: { terms: Term[] }) {
  return (
    <dl>
      {terms.map(({ name, required, optional, outputs }) => (
        <Fragment key={name}>
          <dt>
            <code>{name}</code>
          </dt>
          {required && <dd>Needs {required.join(", ")}</dd>}
          {optional && <dd>Takes {optional.join(", ")}</dd>}
          {outputs && <dd>Outputs {outputs.join(", ")}</dd>}
          {!required && !optional && <dd>Has no fields</dd>}
        </Fragment>
      ))}
    </dl>
  );
}

const Codes = ({ list }: { list: string[] }) => (
  <ul>
    {list.map((text) => (
      <li key={text}>
        <code>{text}</code>
      </li>
    ))}
  </ul>
);

/** Lists what a definition can contain, as the relay's parser defines it. */
export function Vocabulary() {
  return (
    <div className="card vocabulary">
      <details open>
        <summary>Triggers</summary>
        <Terms terms={language.triggers} />
      </details>
      <details>
        <summary>Actions</summary>
        <Terms terms={language.actions} />
      </details>
      <details>
        <summary>Variables</summary>
        <Codes list={language.variables.map((name) => `{{${name}}}`)} />
        <p>
          In a condition, write <code>trigger_text</code> for <code>{"{{trigger.text}}"}</code>.
        </p>
      </details>
      <details>
        <summary>Filters</summary>
        <Codes list={language.filters} />
        <p>
          For example, <code>{"{{trigger.author | name}}"}</code> names a person.
        </p>
      </details>
    </div>
  );
}
