/** Generates the reference page of the package's exports from their declarations and docstrings. */
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import ts from 'typescript';
import { code, page } from './markdown.ts';

const HEAD = [
  'All that the package exports. A test runs every example against a cluster. Where an example does not make a client itself, it begins after these lines:',
  "```ts\nimport { connect } from 'synod/client';\nconst synod = connect();\n```",
];

interface Export {
  readonly name: string;
  readonly node: ts.Declaration;
}

/** Returns the page. Throws if an export or method has no docstring, or if no example calls a function or method. */
export function packagePage(root: string): string {
  const entries = entryPoints(root);
  const all = entries.flatMap(({ exported }) => exported);
  const contents = entries.map(({ name, exported }) => {
    const main = exported.filter(({ node }) => rankOf(node) < 2);
    return `- ${code(name)}: ${main.map((each) => `[${each.name}](#${each.name.toLowerCase()})`).join(', ')}`;
  });
  const parts = entries.flatMap(({ name, exported }) => [`## ${code(name)}`, ...exported.flatMap(sectionOf)]);
  const text = page('The package', 'the docstrings', [...HEAD, contents.join('\n'), ...parts]);
  const examples = text.match(/^```js\n[^]*?^```/gm)?.join() ?? '';
  const uncalled = all.flatMap(callsOf).filter((call) => !examples.includes(call));
  if (uncalled.length > 0) throw new Error(`no example has a call of ${uncalled.join(', ')}`);
  return text;
}

/**
 * Lists the entry points in package.json with their exports. A symbol exported twice is listed under the first entry
 * point.
 */
function entryPoints(root: string): { name: string; exported: Export[] }[] {
  const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as {
    exports: Record<string, { types?: string }>;
  };
  const entries = Object.entries(manifest.exports).flatMap(([path, { types }]) =>
    types === undefined
      ? []
      : { name: `synod${path.slice(1)}`, file: join(root, types.replace(/^\.\/dist\/(.*)\.d\.ts$/, '$1.ts')) },
  );
  const program = programOf(
    root,
    entries.map(({ file }) => file),
  );
  const checker = program.getTypeChecker();
  const seen = new Set<ts.Declaration>();
  return entries.map(({ name, file }) => {
    const source = program.getSourceFile(file);
    const module = source && checker.getSymbolAtLocation(source);
    if (module === undefined) throw new Error(`${file} is no module`);
    const exported = checker.getExportsOfModule(module).flatMap((symbol) => {
      const target = symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;
      const [node] = target.declarations ?? [];
      if (node === undefined) throw new Error(`${symbol.name} of ${name} has no declaration`);
      if (seen.has(node)) return [];
      seen.add(node);
      return { name: symbol.name, node };
    });
    return { name, exported: exported.sort((a, b) => rankOf(a.node) - rankOf(b.node)) };
  });
}

/**
 * Parses the files and their relative imports. Packages and the standard library are skipped, because the page only
 * prints declarations.
 */
function programOf(root: string, files: readonly string[]): ts.Program {
  const options = { module: ts.ModuleKind.ESNext, types: [], noLib: true };
  const host = ts.createCompilerHost(options, true);
  host.resolveModuleNameLiterals = (names, from) =>
    names.map(({ text }) => ({
      resolvedModule: /^[.#]/.test(text)
        ? {
            resolvedFileName: text.startsWith('#') ? join(root, text.slice(1)) : join(dirname(from), text),
            extension: ts.Extension.Ts,
          }
        : undefined,
    }));
  return ts.createProgram(files, options, host);
}

const isObject = (node: ts.Node): node is ts.ClassDeclaration | ts.InterfaceDeclaration =>
  ts.isClassDeclaration(node) || ts.isInterfaceDeclaration(node);
const isMethod = (node: ts.Node): boolean => ts.isMethodDeclaration(node) || ts.isMethodSignature(node);

/** The public fields and methods. */
function membersOf(node: ts.Node): ts.NamedDeclaration[] {
  const members: readonly ts.NamedDeclaration[] = isObject(node) ? node.members : [];
  return members.filter(
    (member) =>
      member.name !== undefined &&
      !ts.isPrivateIdentifier(member.name) &&
      !ts.getJSDocTags(member).some(({ tagName }) => tagName.text === 'internal'),
  );
}

/**
 * Returns an export's position in the page's order: functions, then classes and interfaces with methods, then plain
 * types.
 */
function rankOf(node: ts.Node): number {
  if (ts.isFunctionDeclaration(node)) return 0;
  return membersOf(node).some(isMethod) ? 1 : 2;
}

/** Returns the texts to look for in the examples: `name(` for a function, and `.method(` for each method of a type. */
function callsOf({ name, node }: Export): string[] {
  if (ts.isFunctionDeclaration(node)) return [`${name}(`];
  return membersOf(node)
    .filter(isMethod)
    .flatMap((method) => (method.name !== undefined && ts.isIdentifier(method.name) ? `.${method.name.text}(` : []));
}

/** The text of a docstring without the line breaks of the source, and its examples as fenced blocks. */
function docstringOf(node: ts.Node): { text: string; examples: string[] } {
  const docstring = ts.getJSDocCommentsAndTags(node).findLast(ts.isJSDoc);
  const whole = (docstring?.getText() ?? '').replace(/^\/\*\*|\*\/$/g, '').replace(/^ *\* ?/gm, '');
  const [text = '', ...examples] = whole.split(/^@example\b/m).map((part) => part.trim());
  return { text: text.replace(/(?<!\n)\n(?!\n|- ) */g, ' '), examples };
}

function described(node: ts.Node): string[] {
  const { text, examples } = docstringOf(node);
  if (text === '') throw new Error(`${signatureOf(node).slice(0, 60)} has no docstring`);
  return [text, ...examples];
}

/** A declaration on one line, without body, comments and modifiers. */
function signatureOf(node: ts.Node): string {
  const { body } = node as Partial<ts.FunctionLikeDeclaration>;
  return node
    .getSourceFile()
    .text.slice(node.getStart(), body?.pos ?? node.end)
    .replace(/\/\*[^]*?\*\/|\b(export|async|override|readonly(?= \w+\??:| \w+ =)) /g, '')
    .replace(/\s+/g, ' ')
    .replace(/(?<=\() |,? (?=\))|(?<== )\| |;(?= \})|;$/g, '')
    .replace(/(\w+): ([\w<>]+) = \{\}/g, '$1?: $2');
}

function sectionOf({ name, node }: Export): string[] {
  if (!isObject(node)) return [`### ${name}`, `\`\`\`ts\n${signatureOf(node)}\n\`\`\``, ...described(node)];
  const bases = (node.heritageClauses ?? []).flatMap(({ types }) => types.map((base) => code(base.getText())));
  const [text = '', ...examples] = described(node);
  const members = membersOf(node);
  const fields = members
    .filter((member) => !isMethod(member))
    .map((field) => `- ${code(signatureOf(field))} ${docstringOf(field).text.replace(/\s+/g, ' ')}`.trimEnd());
  return [
    `### ${name}`,
    bases.length === 0 ? text : `${text} Extends ${bases.join(', ')}.`,
    fields.join('\n'),
    ...examples,
    ...members.filter(isMethod).flatMap((method) => [`#### ${code(signatureOf(method))}`, ...described(method)]),
  ];
}
