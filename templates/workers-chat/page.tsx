/** @jsxImportSource react */
import { Chat, useChat } from "@ai-sdk/react";
import { getToolName, isToolUIPart, type UIMessage } from "ai";
import { createChat } from "eddy/ai/client";
import { createRoot } from "react-dom/client";

// The address keeps the chat's id, so a reload finds it again.
if (!location.hash) history.replaceState(null, "", `#${crypto.randomUUID()}`);
addEventListener("hashchange", () => location.reload());
const chat = createChat(Chat, { url: `/chats/${location.hash.slice(1)}` });

function Page() {
  const { messages, status, error, sendMessage, stop } = useChat({ chat, resume: true });
  return (
    <main data-status={status}>
      <h1>Chat</h1>
      {messages.map(({ id, role, parts }) => (
        <article key={id} className={role}>
          {parts.map((part, index) => (
            <Part key={index} part={part} />
          ))}
        </article>
      ))}
      {error && <p role="alert">{error.message}</p>}
      <form action={(form) => void sendMessage({ text: String(form.get("text")) })}>
        <input
          name="text"
          aria-label="Message"
          placeholder="weather, book or count"
          autoComplete="off"
          required
        />
        <button type="submit">Send</button>
        <button type="button" onClick={stop}>
          Stop
        </button>
      </form>
    </main>
  );
}

function Part({ part }: { part: UIMessage["parts"][number] }) {
  if (part.type === "text") return <p>{part.text}</p>;
  if (!isToolUIPart(part)) return null;
  const call = `${getToolName(part)}(${JSON.stringify(part.input) ?? ""})`;
  if (part.state !== "approval-requested") return <code>{`${call}: ${part.state}`}</code>;
  const respond = (approved: boolean) => () =>
    chat.addToolApprovalResponse({ id: part.approval.id, approved });
  return (
    <p>
      <code>{call}</code>
      <button type="button" onClick={respond(true)}>
        Approve
      </button>
      <button type="button" onClick={respond(false)}>
        Deny
      </button>
    </p>
  );
}

createRoot(document.getElementById("page") as HTMLElement).render(<Page />);
