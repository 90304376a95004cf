// Shows the progress, and checks the limits first: some browsers show no early refusal.
const form = document.forms[0];
const [input, button] = form.elements;
const bar = form.querySelector("progress");
const outcome = () => document.getElementById("outcome");

function refuse(text) {
  outcome().innerHTML = "<p class=bad></p>";
  outcome().firstChild.textContent = text;
}

function setBusy(isBusy) {
  input.disabled = button.disabled = isBusy;
  button.textContent = isBusy ? "Sending. Keep this page open." : "Send";
  bar.hidden = !isBusy;
  bar.value = 0;
}

function send() {
  const request = new XMLHttpRequest();
  request.upload.onprogress = (event) => (bar.value = event.loaded / event.total);
  request.onloadend = () => {
    setBusy(false);
    const answer = request.response && request.response.getElementById("outcome");
    if (!answer) {
      return refuse("The upload was interrupted or refused. Send it again, or ask the receiver.");
    }
    outcome().dataset.places = answer.dataset.places;
    outcome().append(...answer.childNodes);
    if (request.status === 200) form.reset();
  };
  request.open("POST", location.href);
  request.responseType = "document";
  request.send(new FormData(form));
  outcome().textContent = "";
  setBusy(true);
}

form.onsubmit = (event) => {
  event.preventDefault();
  const files = [...input.files];
  const places = Number(outcome().dataset.places);
  if (files.reduce((sum, file) => sum + file.size, 0) > Number(form.dataset.size)) {
    refuse("This is too large to send at once. Choose fewer or smaller files.");
  } else if (files.length > places) {
    refuse(`Too many files: this link takes ${places || "no"} more.`);
  } else {
    send();
  }
};
